/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures the lag by goals. A goal is the highest applied index that the peers have reported. The replica is behind
 * from the moment it misses a goal, until it reaches a later one in time.
 *
 * The commit index would be the wrong goal. If no replica can apply entries, clients gain nothing by moving.
 */
#include "server/ensemble/lag.h"

#include <sys/param.h>

#include "server/ensemble/members.h"
#include "server/ensemble/upkeep.h"

/* The time for reaching a goal. An entry waits for the running sync and for its own, and each may take 2 s. */
#define GOAL_MS           5000u
#define GOAL_FULL_DISK_MS 2000u /* the same while the disk is full, which rarely ends by itself */

static uint64_t applied_by_others(const struct replica *replica)
{
    uint64_t index = 0;

    for (size_t i = 0; i < replica->peers->count; i++) {
        const struct peer *peer = &replica->peers->peer[i];
        if (!peer_contradicts(peer)) {
            index = MAX(index, peer->applied_index);
        }
    }
    return index;
}

static bool is_overdue(const struct replica *replica, uint64_t since_ms)
{
    bool is_full = upkeep_is_low(replica, replica->identity.id);

    return replica->now_ms - since_ms >= (is_full ? GOAL_FULL_DISK_MS : GOAL_MS);
}

/* True if it is not up to this replica to reach its goal. Only a leader can send the missing entries, and a new leader
 * can apply them only when its first entry is committed. */
static bool waits_for_ensemble(const struct replica *replica)
{
    struct raft_status raft;

    if (replica->role != RAFT_LEADER) {
        return replica->leader == 0;
    }
    replica_raft_status(replica, &raft);
    return !raft.leader_ready;
}

void lag_iteration(struct replica *replica)
{
    struct lag *lag = &replica->lag;
    uint64_t others = applied_by_others(replica);

    if (replica->applied_index != lag->applied_index) {
        lag->applied_index = replica->applied_index;
        lag->applied_ms = replica->now_ms;
    }
    /* A goal no longer counts if the peers that reported it are gone. */
    if (replica->applied_index >= MIN(lag->goal_index, others)) {
        lag->is_behind = lag->is_behind && is_overdue(replica, lag->goal_ms);
        lag->goal_index = others;
        lag->goal_ms = replica->now_ms;
    } else if (!lag->is_behind && waits_for_ensemble(replica)) {
        lag->goal_ms = replica->now_ms;
    } else if (is_overdue(replica, lag->goal_ms)) {
        lag->is_behind = true;
    }
}

bool lag_is_behind(const struct replica *replica)
{
    return replica->lag.is_behind;
}

bool lag_is_stuck(const struct replica *replica)
{
    return replica->lag.is_behind && is_overdue(replica, replica->lag.applied_ms);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The retention of a peer:
 *
 *     NONE --snapshot wanted--> SENDING --received--> CATCHING_UP --caught up, or stalled--> NONE
 *                                  +-------failed-------------------------------------------> NONE
 *
 * A retention is only in memory, and a disk that is short of space overrides it (space.c). Its loss costs the peer
 * another snapshot.
 */
#include "server/ensemble/retention.h"

#include <sys/param.h>

#include "common/base/plant.h"
#include "server/ensemble/members.h"

/* A retention ends if its peer saves no entry for this long. Installing a snapshot takes about twenty syncs. */
#define STALLED_MS 60000u

void retention_send_snapshot(const struct replica *replica, uint64_t id)
{
    struct peer *peer = peers_find(replica->peers, id);
    uint64_t index = replica->applied_index;

    /* The peer may get the snapshot that is already being sent. */
    for (size_t i = 0; i < replica->peers->count; i++) {
        const struct peer_retention *retention = &replica->peers->peer[i].retention;
        index = retention->state == RETENTION_SENDING ? MIN(index, retention->index) : index;
    }
    if (peer != NULL) {
        peer->retention = (struct peer_retention){.state = RETENTION_SENDING, .index = index};
    }
    replica->env.snapshot_wanted(replica->env.context, id);
}

void retention_snapshot_ended(struct replica *replica, uint64_t id, uint64_t index)
{
    struct peer *peer = peers_find(replica->peers, id);

    if (peer != NULL) {
        peer->retention = (struct peer_retention){
            .state = PLANT(RETENTION_ENDS_EARLY, false, index != 0) ? RETENTION_CATCHING_UP
                                                                    : RETENTION_NONE,
            .index = index,
            .moved_ms = replica->now_ms,
            .goal_index = UINT64_MAX,
        };
    }
}

static void follow_peer(const struct replica *replica, struct peer_retention *retention,
                        uint64_t match_index)
{
    if (match_index > retention->index) {
        retention->index = match_index;
        retention->moved_ms = replica->now_ms;
    }
    bool is_stalled =
        PLANT(RETENTION_STAYS, false, replica->now_ms - retention->moved_ms >= STALLED_MS);
    if (match_index >= retention->goal_index || is_stalled) {
        retention->state = RETENTION_NONE;
    }
    retention->goal_index = replica->applied_index;
}

static uint64_t match_of(const struct raft_status *raft, uint64_t id)
{
    for (size_t i = 0; i < raft->peer_count && raft->role == RAFT_LEADER; i++) {
        if (raft->peer[i].id == id) {
            return raft->peer[i].match_index;
        }
    }
    return 0;
}

void retention_check(struct replica *replica)
{
    struct raft_status raft;

    replica_raft_status(replica, &raft);
    for (size_t i = 0; i < replica->peers->count; i++) {
        struct peer *peer = &replica->peers->peer[i];
        if (peer->retention.state == RETENTION_CATCHING_UP) {
            follow_peer(replica, &peer->retention, match_of(&raft, peer->id));
        }
    }
}

uint64_t retention_log_start(const struct replica *replica)
{
    uint64_t index = UINT64_MAX;

    for (size_t i = 0; i < replica->peers->count; i++) {
        const struct peer_retention *retention = &replica->peers->peer[i].retention;
        index = retention->state != RETENTION_NONE ? MIN(index, retention->index + 1) : index;
    }
    return index;
}

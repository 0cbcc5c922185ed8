/* SPDX-License-Identifier: Apache-2.0
 *
 * Compacts the log, and reacts to a full disk (docs/internals/replica.md, "Disk space").
 *
 * Invariant: compaction removes a log entry only after the store has made the entry's results durable. All other
 * entries must be applied again after a crash.
 */
#include "server/ensemble/upkeep.h"

#include <inttypes.h>

#include "common/base/logging.h"
#include "common/base/plant.h"
#include "server/ensemble/members.h"
#include "server/ensemble/reports.h"
#include "server/ensemble/retention.h"
#include "server/ensemble/space.h"

#define COMPACT_MS 1000u /* interval of the compaction check */
/* How long a peer's report about its disk space stays valid. */
#define SPACE_REPORT_VALID_MS 5000u

/* ---- the length of the log ---- */

static void compact(struct replica *replica)
{
    struct upkeep *upkeep = &replica->upkeep;
    uint64_t index = upkeep->low_space ? replica->env.log_index_of_bytes(replica->env.context, 0)
                                       : space_log_start(replica);
    uint64_t durable =
        PLANT(COMPACT_UNFLUSHED, replica->applied_index, tree_durable_index(replica->tree));

    /* Do not compact past applied_index either. The tree can be one entry ahead of applied_index. An entry counts as
     * applied only after all its notifications are sent (server/notify.c). */
    durable = durable < replica->applied_index ? durable : replica->applied_index;
    replica->env.log_compact(replica->env.context, index <= durable ? index : durable + 1);
}

/* ---- space ---- */

bool upkeep_has_report(const struct replica *replica, const struct peer *peer)
{
    return peer->report_ms != 0 && replica->now_ms - peer->report_ms < SPACE_REPORT_VALID_MS;
}

bool upkeep_is_low(const struct replica *replica, uint64_t id)
{
    const struct peer *peer = peers_find(replica->peers, id);

    if (id == replica->identity.id) {
        return replica->upkeep.low_space;
    }
    return peer != NULL && peer->low_space && upkeep_has_report(replica, peer);
}

bool upkeep_refuses_growth(const struct replica *replica)
{
    const struct upkeep *upkeep = &replica->upkeep;
    const struct peer *leader = peers_find(replica->peers, replica->leader);

    if (replica->role == RAFT_LEADER) {
        return upkeep->refuses_growth;
    }
    return leader != NULL && leader->refuses_growth && upkeep_is_low(replica, leader->id);
}

/* If the leader's disk is nearly full, the leader hands over leadership. If no voter can take over, the leader refuses
 * every write that would grow the tree. */
static void react_to_low_disk(struct replica *replica)
{
    struct upkeep *upkeep = &replica->upkeep;
    struct raft_event event = {.type = RAFT_EV_TRANSFER};
    bool refuses = false;

    if (replica->role == RAFT_LEADER && upkeep->low_space && !space_must_wait(replica)) {
        event.peer = handover_successor(replica, members_now(replica), /* has_space */ true);
        refuses = event.peer == 0;
    }
    if (event.peer != 0) {
        log_warn("replica", "disk_low_hands_over", "to=%" PRIu64, event.peer);
        replica_signal(replica, event);
    }
    if (refuses != upkeep->refuses_growth) {
        upkeep->refuses_growth = refuses;
        reports_send_soon(replica);
        log_warn("replica", "growing_writes", "refused=%d", refuses ? 1 : 0);
    }
}

/* ---- events of the log ---- */

static void follow_space(struct replica *replica, bool low)
{
    struct upkeep *upkeep = &replica->upkeep;

    if (low == upkeep->low_space) {
        return;
    }
    upkeep->low_space = low;
    reports_send_soon(replica);
    if (low) {
        log_error("replica", "disk_low",
                  "applied=%" PRIu64 " action=\"free some disk space; until then a leader "
                  "transfers leadership, or refuses writes that need space\"",
                  replica->applied_index);
    } else {
        log_info("replica", "disk_has_space", "applied=%" PRIu64, replica->applied_index);
    }
    react_to_low_disk(replica);
}

void upkeep_log_saved(struct replica *replica, const struct log_saved *saved)
{
    if (saved->compacted) {
        struct raft_event event = {.type = RAFT_EV_COMPACTED, .index = saved->first_index};
        log_info("replica", "log_compacted", "first_index=%" PRIu64, saved->first_index);
        replica_signal(replica, event);
    }
    follow_space(replica, saved->low_space);
}

/* ---- the iteration ---- */

void upkeep_iteration(struct replica *replica)
{
    if (replica->now_ms < replica->upkeep.compact_due_ms) {
        if (space_is_short(replica)) {
            compact(replica); /* writes are waiting for the space */
        }
        return;
    }
    replica->upkeep.compact_due_ms = replica->now_ms + COMPACT_MS;
    retention_check(replica);
    compact(replica);
    react_to_low_disk(replica);
}

/* ---- handing leadership over ---- */

/* True if `a` is the better successor. An intact and fast replica comes first, then the higher priority, then the longer
 * log. */
static bool is_better(const struct replica *replica, const struct raft_peer_status *a,
                      const struct raft_peer_status *b)
{
    const struct peer *one = peers_find(replica->peers, a->id);
    const struct peer *other = peers_find(replica->peers, b->id);

    if (one->is_damaged != other->is_damaged) {
        return other->is_damaged;
    }
    if (one->is_behind != other->is_behind) {
        return other->is_behind;
    }
    if (one->is_slow != other->is_slow) {
        return other->is_slow;
    }
    if (one->priority != other->priority) {
        return one->priority > other->priority;
    }
    return a->match_index > b->match_index;
}

uint64_t handover_successor(const struct replica *replica, const struct raft_members *members,
                            bool has_space)
{
    const struct raft_peer_status *best = NULL;
    struct raft_status status;

    raft_status(replica->raft, &status);
    for (size_t i = 0; i < status.peer_count; i++) {
        const struct raft_peer_status *peer = &status.peer[i];
        const struct raft_member *member = raft_members_find(members, peer->id);
        if (peer->active && member != NULL && member->voter &&
            peers_find(replica->peers, peer->id) != NULL &&
            !(has_space && upkeep_is_low(replica, peer->id)) &&
            (best == NULL || is_better(replica, peer, best))) {
            best = peer;
        }
    }
    return best != NULL ? best->id : 0;
}

uint64_t handover_choice(const struct replica *replica, const struct raft_members *members)
{
    uint64_t id = handover_successor(replica, members, /* has_space */ true);

    return id != 0 ? id : handover_successor(replica, members, /* has_space */ false);
}

void handover(const struct replica *replica, const struct raft_members *members)
{
    struct raft_event event = {.type = RAFT_EV_TRANSFER, .peer = handover_choice(replica, members)};

    if (event.peer != 0) {
        replica_signal(replica, event);
    }
}

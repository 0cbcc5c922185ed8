/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks each peer, above all how much of the log a follower has.
 *
 *     PROBE --------- an append is accepted -----------> REPLICATE
 *      | ^ ^                                              |     |
 *      | | +--- ----- rejected, or connection closed -----+     | needs compacted entries
 *      | +------ snapshot installed, failed or not needed --+   v
 *      +------------ needs compacted entries -------------> SNAPSHOT
 *
 * In PROBE, `match` is only a lower bound. The leader sends one append (probe_sent), and then waits until the peer
 * has answered that append or a heartbeat.
 * In REPLICATE, `match` is exact as of the last answer. The leader sends appends without waiting for answers, up to
 * INFLIGHT_MESSAGES_MAX and INFLIGHT_BYTES_MAX.
 * In SNAPSHOT, the leader sends only heartbeats.
 *
 * Invariants: match < next; inflight_count is 0 in PROBE and SNAPSHOT; `inflight` is sorted by last_index.
 */
#include "common/base/plant.h"
#include "server/raft/raft_internal.h"

#include <string.h>

struct raft_progress *raft_progress_find(struct raft *raft, uint64_t id)
{
    for (size_t i = 0; i < raft->peer_count; i++) {
        if (raft->peer[i].id == id) {
            return &raft->peer[i];
        }
    }
    return NULL;
}

void raft_progress_update(struct raft *raft)
{
    struct raft_progress old[MEMBERS_MAX];
    size_t old_count = raft->peer_count;
    const struct raft_member *self = raft_members_find(&raft->members, raft->config.id);

    memcpy(old, raft->peer, sizeof(old));
    if (self != NULL && self->incarnation != raft->config.incarnation) {
        self = NULL; /* The data directory was wiped, so this replica is no longer that member. */
    }
    raft->is_joint = raft_members_is_joint(&raft->members);
    raft->self_is_member = self != NULL;
    raft->self_voter = self != NULL && self->voter;
    raft->self_was_voter = self != NULL && self->was_voter;
    raft->peer_count = 0;
    for (size_t i = 0; i < raft->members.count; i++) {
        const struct raft_member *member = &raft->members.member[i];
        struct raft_progress *peer = &raft->peer[raft->peer_count];
        if (member->id == raft->config.id) {
            continue;
        }
        *peer = (struct raft_progress){
            .id = member->id,
            .incarnation = member->incarnation,
            .next = raft->log.last_index + 1,
            .heard_ms = raft->now_ms,
        };
        /* Keep a peer's acknowledgements and votes only if its incarnation is unchanged. */
        for (size_t j = 0; j < old_count; j++) {
            if (old[j].id == member->id && old[j].incarnation == member->incarnation) {
                *peer = old[j];
            }
        }
        peer->voter = member->voter;
        peer->was_voter = member->was_voter;
        raft->peer_count++;
    }
}

bool raft_self_votes(const struct raft *raft)
{
    return raft->self_voter || raft->self_was_voter;
}

bool raft_may_campaign(const struct raft *raft)
{
    const struct raft_member *before = NULL;

    if (PLANT(LOSS_CAMPAIGNS, false, raft_log_has_loss(&raft->log))) {
        return false; /* other replicas might rely on the lost entries, so do not lead */
    }
    if (raft->members_index > raft->log.commit_index && raft->members_before.count > 0) {
        before = raft_members_find(&raft->members_before, raft->config.id);
    }
    return raft_self_votes(raft) ||
           (before != NULL && before->incarnation == raft->config.incarnation &&
            (before->voter || before->was_voter));
}

bool raft_peer_votes(const struct raft_progress *peer)
{
    return peer->voter || peer->was_voter;
}

/* Returns the value that a majority of the voters has reached. `of_old` selects the old voters instead of the new. */
static uint64_t majority_value(const struct raft *raft, bool of_old, uint64_t self,
                               uint64_t (*value_of)(const struct raft_progress *peer))
{
    uint64_t values[MEMBERS_MAX + 1];
    size_t count = 0;

    if (of_old ? raft->self_was_voter : raft->self_voter) {
        values[count++] = self;
    }
    for (size_t i = 0; i < raft->peer_count; i++) {
        const struct raft_progress *peer = &raft->peer[i];
        if (of_old ? peer->was_voter : peer->voter) {
            values[count++] = value_of(peer);
        }
    }
    return raft_quorum(values, count);
}

uint64_t raft_majority_value(const struct raft *raft, uint64_t self,
                             uint64_t (*value_of)(const struct raft_progress *peer))
{
    uint64_t of_new = majority_value(raft, false /* new voters */, self, value_of);
    uint64_t of_old = UINT64_MAX;

    if (raft->is_joint) {
        of_old = majority_value(raft, true /* old voters */, self, value_of);
    }
    return MIN(of_new, of_old);
}

void raft_progress_probe(struct raft *raft, struct raft_progress *peer)
{
    if (peer->state == RAFT_REPLICATE) {
        peer->next = peer->match + 1;
    } else if (peer->state == RAFT_SNAPSHOT) {
        /* Probe again for the end of the peer's log. The peer might have a snapshot by now, perhaps from a different
         * leader. */
        peer->next = raft->log.last_index + 1;
    }
    peer->state = RAFT_PROBE;
    peer->probe_sent = false;
    peer->probe_again = false;
    peer->fetching = false;
    peer->commit_sent = 0;
    peer->durable_sent = 0;
    peer->commits = false;
    peer->moved_ms = raft->now_ms;
    peer->inflight_first = 0;
    peer->inflight_count = 0;
    peer->inflight_bytes = 0;
    CHECK_OP(peer->match, <, peer->next);
}

void raft_progress_snapshot(struct raft *raft, struct raft_progress *peer)
{
    CHECK_OP(peer->next, <, raft->log.disk_first);
    raft_progress_probe(raft, peer);
    peer->state = RAFT_SNAPSHOT;
}

bool raft_progress_window_is_full(const struct raft_progress *peer)
{
    return peer->inflight_count == INFLIGHT_MESSAGES_MAX ||
           peer->inflight_bytes >= INFLIGHT_BYTES_MAX;
}

void raft_progress_sent(struct raft *raft, struct raft_progress *peer, uint64_t last_index,
                        size_t bytes)
{
    size_t at = (peer->inflight_first + peer->inflight_count) % INFLIGHT_MESSAGES_MAX;

    if (peer->state == RAFT_PROBE) {
        peer->probe_sent = true;
        peer->moved_ms = raft->now_ms;
        if (!peer->probe_again) {
            peer->probe_end = last_index;
            peer->probe_bytes = bytes;
        }
        return;
    }
    CHECK(!raft_progress_window_is_full(peer));
    CHECK_OP(last_index, >=, peer->next);
    if (peer->inflight_count == 0) {
        peer->moved_ms = raft->now_ms;
    }
    peer->inflight[at] = (struct raft_inflight){.last_index = last_index, .bytes = bytes};
    peer->inflight_count++;
    peer->inflight_bytes += bytes;
    peer->next = last_index + 1;
}

void raft_progress_replicate(struct raft *raft, struct raft_progress *peer)
{
    /* If the peer's log matches up to the start of the probe, count the probe's entries as in flight. This avoids
     * sending them twice. A lost probe does no harm: the peer rejects the next append, and the leader probes again. */
    bool taken = peer->probe_sent && peer->match + 1 >= peer->next && peer->probe_end > peer->match;

    CHECK_OP(peer->state, ==, RAFT_PROBE);
    CHECK_OP(peer->inflight_count, ==, 0);
    peer->state = RAFT_REPLICATE;
    peer->next = peer->match + 1;
    peer->probe_sent = false;
    peer->probe_again = false;
    peer->fetching = false;
    peer->moved_ms = raft->now_ms;
    if (taken) {
        raft_progress_sent(raft, peer, peer->probe_end, peer->probe_bytes);
    }
}

bool raft_progress_matched(struct raft *raft, struct raft_progress *peer, uint64_t index)
{
    bool moved = index > peer->match;

    if (moved) {
        peer->match = index;
        peer->moved_ms = raft->now_ms;
    }
    if (peer->next <= peer->match) {
        peer->next = peer->match + 1;
        peer->fetching = false; /* the running fetch is stale */
    }
    while (peer->inflight_count > 0 &&
           peer->inflight[peer->inflight_first].last_index <= peer->match) {
        peer->inflight_bytes -= peer->inflight[peer->inflight_first].bytes;
        peer->inflight_count--;
        peer->inflight_first = (peer->inflight_first + 1) % INFLIGHT_MESSAGES_MAX;
    }
    return moved;
}

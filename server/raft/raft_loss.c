/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects rolled-back disks. An older copy of a data folder looks intact, so only other replicas can notice it
 * (docs/consensus.md, "Damaged and old disks"). Each replica remembers the last entry that each peer has stored, and
 * names that entry in its heartbeats and pre-votes. If the peer's log ends earlier, the peer learns of its loss.
 *
 * Invariants:
 *   1. A peer's `stored_index` is committed, or an entry in the log of this term's leader. So the peer can have
 *      removed that entry only in a newer term, and an intact disk is never mistaken for an old one.
 *   2. A replica that has lost entries may also have lost its term. So it enters the sender's term when it learns of
 *      the loss. Otherwise a deposed leader could form a majority with it.
 */
#include "common/plant.h"
#include "server/raft/raft_internal.h"

void raft_loss_note(const struct raft *raft, struct raft_progress *peer, uint64_t index,
                    uint64_t term)
{
    if (index > peer->stored_index) {
        peer->stored_index = index;
        peer->stored_term = MAX(peer->stored_term, term);
        (void)raft_log_term(&raft->log, index, &peer->stored_term);
    }
}

void raft_loss_enter_term(struct raft *raft)
{
    uint64_t commit = raft->log.commit_index;

    for (size_t i = 0; i < raft->peer_count; i++) {
        struct raft_progress *peer = &raft->peer[i];
        if (peer->stored_index > commit) {
            peer->stored_index = 0;
            peer->stored_term = 0;
            raft_loss_note(raft, peer, commit, 0 /* term unknown */);
        }
    }
}

void raft_loss_on_message(struct raft *raft, const struct raft_message *message)
{
    bool is_prevote = message->type == RAFT_MSG_PREVOTE;
    uint64_t term = is_prevote ? message->term - 1 : message->term; /* the sender's current term */

    /* Require self_is_member, because a new incarnation need not have the entries that an earlier one acknowledged. */
    if ((!is_prevote && message->type != RAFT_MSG_HEARTBEAT) || !raft->self_is_member ||
        term < raft->term || message->hint_term > term ||
        !raft_log_note_stored(&raft->log, message->hint_index, message->hint_term)) {
        return;
    }
    raft->loss_is_unsaved = true;
    if (term > raft->term || raft->role != RAFT_FOLLOWER) {
        raft_become_follower(raft, PLANT(LOSS_TERM_KEPT, raft->term, term), 0 /* no leader */);
    }
}

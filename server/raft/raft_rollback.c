/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects rolled-back disks. An older copy of a data directory looks intact, so only other replicas can notice it
 * (docs/internals/consensus.md, "Damaged and old disks"). Each replica remembers the last entry that each peer has
 * stored, and names that entry in its heartbeats and pre-votes. If the peer's log ends earlier, the peer learns of its
 * loss.
 *
 * Invariants:
 *   1. A peer's `stored_index` names an entry that is committed or is in the log of this term's leader. No leader of
 *      this or an earlier term can make the peer drop such an entry. So a missing entry means that the disk lost it.
 *   2. When a message reveals a loss, the receiver enters the sender's term. The reason is that the disk might have
 *      lost the latest term too. In an older term, the receiver could form a majority with a deposed leader.
 */
#include "common/base/plant.h"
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

    /* Ignore the hint unless this incarnation is a member. After the data directory was wiped, the hint describes what an
     * earlier incarnation acknowledged. This incarnation never had those entries, so it has lost nothing. */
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

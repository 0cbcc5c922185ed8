/* SPDX-License-Identifier: Apache-2.0
 *
 * Membership changes by joint consensus.
 *
 *     SIMPLE ---- the voters change: joint entry -----------> JOINT
 *       ^                                                       |
 *       +------- joint entry committed: final entry ------------+
 *
 * A change begins with a joint entry. Once that entry is committed, the current leader appends the final entry. So a
 * change completes even if its first leader fails. The joint entry is skipped if no member leaves and the voters stay
 * the same.
 *
 * Invariants (dissertation 4.1, 4.3):
 *   1. A configuration takes effect when its entry is appended, committed or not. Truncating the entry reverts it.
 *   2. At most one configuration entry is uncommitted, so one previous configuration is enough.
 *   3. A leader begins no change until the no-op entry of its term is committed.
 */
#include "server/raft/raft_internal.h"

void raft_members_appended(struct raft *raft, const struct raft_entry *entry)
{
    if (entry->type != RAFT_ENTRY_MEMBERS) {
        return;
    }
    raft->members_before = raft->members;
    raft->members_before_index = raft->members_index;
    raft->members_index = entry->index;
    CHECK(raft_members_decode(entry->data, entry->len, &raft->members) == ERR_OK);
    raft_progress_update(raft);
}

void raft_members_truncated(struct raft *raft, uint64_t index)
{
    if (raft->members_index < index) {
        return;
    }
    CHECK(raft->members_before.count > 0);
    raft->members = raft->members_before;
    raft->members_index = raft->members_before_index;
    raft->members_before.count = 0;
    raft_progress_update(raft);
}

static void append_members(struct raft *raft, const struct raft_members *members)
{
    AUTO(buffer_done) struct buffer bytes = {0};

    raft_members_encode(members, &bytes);
    raft_leader_append(raft, RAFT_ENTRY_MEMBERS, bytes.data, bytes.len);
}

bool raft_change_is_ready(const struct raft *raft)
{
    return raft_leader_is_ready(raft) && raft->transfer_to == 0 && !raft->is_joint &&
           raft->members_index <= raft->log.commit_index;
}

enum err raft_change(struct raft *raft, const struct raft_members *wanted)
{
    struct raft_members next;

    if (raft->role != RAFT_LEADER) {
        return ERR_NOT_LEADER;
    }
    if (!raft_change_is_ready(raft)) {
        return ERR_LIMIT;
    }
    if (!raft_members_can_follow(&raft->members, wanted)) {
        return ERR_INVALID;
    }
    enum err err = raft_members_between(&raft->members, wanted, &next);
    if (err == ERR_OK) {
        append_members(raft, &next);
    }
    return err;
}

void raft_change_finish(struct raft *raft)
{
    if (!raft->is_joint || !raft_leader_is_ready(raft) ||
        raft->members_index > raft->log.commit_index) {
        return;
    }
    struct raft_members final = raft_members_final(&raft->members);
    append_members(raft, &final);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the newest member list in the log and the tree of a replica that is not running yet.
 */
#include "server/base/newest_members.h"

#include "common/base/limits.h"

#define READ_BYTES (1u * MIB)
#define READ_COUNT 512u

/* Replaces the current members with those of an entry. */
static enum err take(struct newest_members *newest, uint64_t index, const void *data, size_t len)
{
    newest->before = newest->members;
    newest->before_index = newest->index;
    newest->index = index;
    return raft_members_decode(data, len, &newest->members);
}

enum err newest_members_find_in_log(uint64_t next, uint64_t last_index, log_read_fn *read,
                                    void *context, struct newest_members *out)
{
    enum err err = ERR_OK;

    while (err == ERR_OK && next <= last_index) {
        struct raft_entry *entries[READ_COUNT];
        size_t count = 0;
        err = read(context, next, READ_BYTES, READ_COUNT, entries, &count);
        for (size_t i = 0; i < count; i++) {
            if (err == ERR_OK && entries[i]->type == RAFT_ENTRY_MEMBERS) {
                err = take(out, entries[i]->index, entries[i]->data, entries[i]->len);
            }
            raft_entry_unref(entries[i]);
        }
        next += count;
    }
    return err;
}

enum err newest_members_find(struct tree *tree, const struct raft_members *founders,
                             uint64_t last_index, log_read_fn *read, void *context,
                             struct newest_members *out)
{
    struct buffer bytes = {0};
    uint64_t index = 0;

    *out = (struct newest_members){.members = *founders, .index = 1};
    enum err err =
        tree_members_get(tree, &index, &bytes) ? take(out, index, bytes.data, bytes.len) : ERR_OK;
    buffer_done(&bytes);
    out->before.count = 0; /* No fallback is needed, because applied entries are never truncated. */
    if (err != ERR_OK) {
        return err;
    }
    return newest_members_find_in_log(tree_applied_index(tree) + 1, last_index, read, context, out);
}

bool newest_members_is_alone(const struct newest_members *newest, const struct log_state *state,
                             const struct replica_identity *identity)
{
    return !state->members_are_lost && newest_members_is_only_voter(&newest->members, identity);
}

bool newest_members_is_only_voter(const struct raft_members *members,
                                  const struct replica_identity *identity)
{
    bool is_voter = false;

    for (size_t i = 0; i < members->count; i++) {
        const struct raft_member *member = &members->member[i];
        if (member->id == identity->id) {
            is_voter = member->voter && member->incarnation == identity->incarnation;
        } else if (member->voter || member->was_voter) {
            return false;
        }
    }
    return is_voter;
}

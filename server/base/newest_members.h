/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the newest member list in a data directory before consensus starts.
 */
#pragma once

#include "server/base/env.h"
#include "server/tree/tree.h"

struct newest_members {
    struct raft_members members;
    uint64_t index; /* index of the entry that holds the members */
    /* The previous members. They become valid again if the log entry at `index` is truncated. The list is empty if the
     * tree has applied that entry, because an applied entry is never truncated. */
    struct raft_members before;
    uint64_t before_index;
};

/* Reads entries as log_read does. */
typedef enum err log_read_fn(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                             struct raft_entry **out, size_t *out_count);

/* Updates *out with each member list in the entries from `next` to `last_index`. Fails like newest_members_find. */
enum err newest_members_find_in_log(uint64_t next, uint64_t last_index, log_read_fn *read,
                                    void *context, struct newest_members *out);

/* Finds the newest member list. First searches the unapplied log entries up to `last_index`, and takes the last list
 * there. If these entries hold no list, takes the list in the tree. If the tree has none either, takes `founders`.
 * Fails with ERR_MALFORMED or with an error of `read`. */
enum err newest_members_find(struct tree *tree, const struct raft_members *founders,
                             uint64_t last_index, log_read_fn *read, void *context,
                             struct newest_members *out);

/* True if this data directory belongs to the only voter. In that case no other replica relies on the votes and
 * acknowledgements in this directory. Returns false if the log has lost an entry, and that entry might have added
 * voters. */
bool newest_members_is_alone(const struct newest_members *newest, const struct log_state *state,
                             const struct replica_identity *identity);

/* True if `identity` is the only voter of these members. */
bool newest_members_is_only_voter(const struct raft_members *members,
                                  const struct replica_identity *identity);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the newest members in a data folder before consensus starts.
 */
#pragma once

#include "server/base/env.h"
#include "server/tree/tree.h"

struct newest_members {
    struct raft_members members;
    uint64_t index; /* index of the entry that holds the members */
    /* the previous members, restored if that entry is truncated; count 0: it is committed */
    struct raft_members before;
    uint64_t before_index;
};

/* Reads entries as log_read does. */
typedef enum err log_read_fn(void *context, uint64_t index, size_t bytes_max, size_t count_max,
                             struct raft_entry **out, size_t *out_count);

/* The newest members in the log up to `last_index`, else in the tree, else the founders. Errors of `read`;
 * ERR_MALFORMED. */
enum err newest_members_find(struct tree *tree, const struct raft_members *founders,
                             uint64_t last_index, log_read_fn *read, void *context,
                             struct newest_members *out);

/* True if this folder belongs to the only voter, so that no other replica relies on its votes and
 * acknowledgements. False if the log has lost an entry that may have added voters. */
bool newest_members_is_alone(const struct newest_members *newest, const struct log_state *state,
                             const struct replica_identity *identity);

/* True if `identity` is the only voter of these members. */
bool newest_members_is_only_voter(const struct raft_members *members,
                                  const struct replica_identity *identity);

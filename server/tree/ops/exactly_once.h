/* SPDX-License-Identifier: Apache-2.0
 *
 * The saved results of commands, which make retries harmless. Private to server/tree.
 */
#pragma once

#include "server/tree/ops/operation.h"

struct saved_answer {
    uint64_t sequence;
    enum err err;
    uint64_t zxid;
    uint64_t ino;
    bool has_node;
    bool created;
    bool in_order; /* a ZooKeeper session, which saves only its last answer */
    bool removed;
    uint8_t lock_space; /* set for a lock request that was granted or queued; else 0 */
    size_t part_count;  /* parts of a transaction; else 0 */
    /* The results of a transaction's parts. tree_answer_find sets the fields `err`, `ino` and `created` of each. The
     * memory comes from tree_parts_reserve. */
    struct tree_part *parts;
    /* The result of a recursive removal. After tree_answer_find it is valid until the next entry. */
    struct node_name note;
};

/* Looks up a saved answer and sets *out_found. Fails with ERR_ANSWER_LOST if a newer answer has overwritten it. */
enum err tree_answer_find(struct tree *tree, uint64_t session, uint64_t sequence,
                          struct saved_answer *out, bool *out_found);
/* Like tree_answer_find, for a ZooKeeper session, whose commands are applied in order. Also fails with ERR_OUT_OF_ORDER
 * if an earlier command is still missing. */
enum err tree_answer_find_in_order(struct tree *tree, uint64_t session, uint64_t sequence,
                                   struct saved_answer *out, bool *out_found);
/* Restarts the sequence numbers of an in-order session. */
void tree_answer_restart(struct tree *tree, uint64_t session);
void tree_answer_save(struct tree *tree, uint64_t session, const struct saved_answer *saved);
void tree_answers_drop(struct tree *tree, uint64_t session);
/* The size of all answers of the session, and of the one in the slot of this sequence number. */
uint64_t tree_answers_bytes(struct tree *tree, uint64_t session);
uint64_t tree_answer_bytes(struct tree *tree, uint64_t session, uint64_t sequence);
/* Fills in the result from a saved answer. The result gets the node's current attributes. */
void tree_answer_replay(struct apply *apply, const struct saved_answer *saved);
operation_apply tree_answer_cancel;

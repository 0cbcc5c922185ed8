/* SPDX-License-Identifier: Apache-2.0
 *
 * Saved answers: the stored results of a session's commands, which make retries harmless. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

struct saved_answer {
    uint64_t sequence;
    enum err err;
    uint64_t zxid;
    uint64_t ino;
    bool has_node;
    bool created;
    bool in_order; /* the session keeps only this answer */
    bool removed;
    uint8_t lock_space; /* set for a lock request that was granted or queued; else 0 */
    size_t part_count;  /* parts of a transaction; else 0 */
    /* a lookup fills in err, ino and created of each part; the memory is from tree_parts_reserve */
    struct tree_part *parts;
    /* result of a recursive removal; after a lookup it is valid until the next entry */
    struct node_name note;
};

/* Looks up a saved answer and sets *out_found. ERR_ANSWER_LOST: the slot holds a newer answer. */
enum err tree_answer_find(struct tree *tree, uint64_t session, uint64_t sequence,
                          struct saved_answer *out, bool *out_found);
/* Like tree_answer_find, for an in-order session. Also ERR_OUT_OF_ORDER: an earlier command has not been applied
 * yet. */
enum err tree_answer_find_in_order(struct tree *tree, uint64_t session, uint64_t sequence,
                                   struct saved_answer *out, bool *out_found);
/* Restarts the sequence numbers of an in-order session. */
void tree_answer_restart(struct tree *tree, uint64_t session);
void tree_answer_save(struct tree *tree, uint64_t session, const struct saved_answer *saved);
void tree_answers_drop(struct tree *tree, uint64_t session);
/* Fills in the result from a saved answer, with the node's current attributes. */
void tree_answer_replay(struct apply *apply, const struct saved_answer *saved);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Records the changes of an entry in the journals of histories. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Sets change->history and change->path. Call this while the node's directory still exists. */
void journal_note(struct tree *tree, struct tree_change *change);
/* Sets change->to_path for a rename. Call this after the node has moved. */
void journal_note_target(struct tree *tree, struct tree_change *change);
/* Adds the changes since the last call to the index by path. A transaction calls this after each part, which spreads the
 * work over its iterations. */
void journal_index(struct tree *tree);
/* Adds a note to the current entry in the history of its first listed change. Does nothing if there is no such change. */
void journal_add_note(struct tree *tree, struct node_name note);
/* Adds the cause of a deploy's stop to the earlier entry `zxid`, unless that has one or has not changed the path. The
 * text expires with the current entry. `path` is relative to the history's directory `dir`. */
void journal_add_stop_cause(struct tree *tree, uint64_t dir, struct node_name path, uint64_t zxid,
                            struct node_name cause);
/* Returns the bytes by which the current entry makes a history grow. Call journal_index first. */
uint64_t journal_bytes(const struct apply *apply, const struct history *history);
/* Writes the changes and the added rows of the current entry to the journal of a history. */
void journal_write(const struct apply *apply, struct history *history);

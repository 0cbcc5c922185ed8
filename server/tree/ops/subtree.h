/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes whole subtrees, a batch for each entry. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Applies a recursive RemoveOp and sets apply->note. On error, nothing was removed, and out->name identifies the node
 * that could not be removed. That path is relative to `at`. */
enum err subtree_remove(struct apply *apply, const Wire__Address *at);

/* Fills in the result from a note that subtree_remove wrote. The result points into the note. */
void subtree_note_read(struct node_name note, struct tree_result *out);

/* Removes the contents of a staging directory. Stops when the current log entry has made `changes_max` changes. Returns
 * true if the directory is now empty, or if the node is not a staging directory. */
bool staging_drop(struct apply *apply, uint64_t ino, size_t changes_max);

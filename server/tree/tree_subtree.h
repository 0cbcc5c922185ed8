/* SPDX-License-Identifier: Apache-2.0
 *
 * Removes subtrees, a batch of nodes with each entry. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_answer.h"

/* Applies a recursive RemoveOp and sets apply->note. After an error nothing was removed, and out->name is the path of
 * the refused node relative to `at`. */
enum err subtree_remove(struct apply *apply, const Wire__Address *at);

/* Fills in the result from a note that subtree_remove wrote. The result points into the note. */
void subtree_note_read(struct node_name note, struct tree_result *out);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A cache of names that do not exist. Private to server/tree.
 */
#pragma once

#include "server/tree/tree_internal.h"

/* Creates the negative lookup cache. Release it with free(). */
struct absent *absent_new(void);
/* True if the child with this row key certainly does not exist. */
bool absent_is(struct tree *tree, const struct row_key *key);
/* Records that the store was asked for this child and did not have it. */
void absent_missed(struct tree *tree, const struct row_key *key);
/* Records that the row of this child is being written. */
void absent_note_created(struct tree *tree, const struct row_key *key);

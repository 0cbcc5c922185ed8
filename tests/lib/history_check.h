/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks the rows of histories in the tree's fixture, without the tree's own code for them.
 */
#pragma once

#include "tests/lib/tree_fixture.h"

/* Returns a copy of the rows of all nodes below a history, or NULL if there is no history. Call it before applying a
 * log entry. */
struct omap *history_rows_copy(struct tree_fixture *fixture);
/* Fails the test if the entry has overwritten a row of `before` without keeping a copy. Frees `before`. */
void history_rows_expect_kept(struct tree_fixture *fixture, struct omap *before);
/* Fails the test unless the journals list exactly the rows of the past, and the histories count their bytes. */
void history_recount(struct tree_fixture *fixture);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds directories that existed at a past moment but are missing from the history. Such a directory had its own
 * history setting, which was removed later. A restore must not mistake it for a newer directory and delete it.
 */
#pragma once

#include "fs/ctl/subtree.h"

/* Marks these directories in `today`, and all that they contain, as pastless. Both subtrees have the same top. Errors
 * of reads. */
enum err restore_unseen_mark(const struct subtree *past, struct subtree *today);

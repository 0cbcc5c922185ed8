/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the directories that existed at a moment but that its history does not show: they had a setting of their own,
 * which was removed later. A restore must not take them for directories that came later.
 */
#ifndef QUORUMFS_CTL_RESTORE_UNSEEN_H
#define QUORUMFS_CTL_RESTORE_UNSEEN_H

#include "fs/ctl/subtree.h"

/* Marks these directories in `today`, and all that they contain, as pastless. Both subtrees have the same top. Errors
 * of reads. */
enum err restore_unseen_mark(const struct subtree *past, struct subtree *today);

#endif

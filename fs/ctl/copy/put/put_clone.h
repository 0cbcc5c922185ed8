/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes a deploy give the same result from any clone, or fail (docs/reference/deploys.md, "Deploys from a clone").
 *
 * A developer's clone has more than the commit, such as an ignored .env. A pipeline's clone may have less: it lacks that
 * file, a sparse checkout lacks tracked ones, and without their filters git-lfs and git-crypt leave placeholders.
 *
 * The checks print an error if they return false.
 */
#pragma once

#include "fs/ctl/copy/plan/local_tree.h"

/* Fails if a sparse checkout lacks a name, or if git ignores a file that no pattern covers, or if git cannot tell. Sets
 * is_ignored on the files of the source that git ignores. The lists are like subtree.excludes. */
bool put_clone_check_source(struct local_tree *local, const char *const *privates,
                            const char *const *publics);

/* Fails if the source lacks a file of `today` that is closed to others, and that git ignores. */
bool put_clone_check_removals(struct local_tree *local, const struct subtree *today);

/* Fails if a file is a placeholder, also outside a clone: an archive of a clone has them too. */
bool put_clone_check_placeholders(struct local_tree *local);

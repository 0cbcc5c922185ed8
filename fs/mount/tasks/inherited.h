/* SPDX-License-Identifier: Apache-2.0
 *
 * Carries the paths of system calls through a reload. The old mount process may answer the lookups of a call, or lend its
 * names, and the new one then gets the change at its end. Without those names it could not check the path (path_check.h).
 */
#pragma once

#include "fs/mount/nodes/name_cache.h"

/* Saves the walks and the lent names. Call just before this process exits. */
void inherited_save(struct mount *mount);

/* Restores them. Call when the inodes have their current attributes, and before the first request. A crash saves nothing, so
 * the name of each directory that the kernel knows then counts as outdated until it is looked up again. */
void inherited_adopt(struct mount *mount, bool has_crashed);

/* Like name_cache_find_node. Also finds an outdated name that the previous process has lent; its text is NULL. */
const struct lent_name *inherited_or_lent(const struct mount *mount, uint64_t ino);

/* Forgets those names. */
void inherited_free(struct mount *mount);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Answers the mount's reads from mount->copy, in the place of a replica. The answers have the form of a replica's, and
 * carry a promise (MIRROR_GRANT). So the code that handles them and the mount's caches work as without a mirror.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Answers a LookupRead, a ChildrenRead or an XattrsRead by ino, and calls `done` before it returns. An answer has only
 * the stored extended attributes. Returns false if a replica must be asked. */
bool mirror_answer(struct mount *mount, const Wire__Request *request, client_answer_fn *done,
                   void *arg);

/* Like mirror_answer, for a lookup of the directory that the copy has as its root. */
bool mirror_answer_root(struct mount *mount, client_answer_fn *done, void *arg);

/* Gives the inode its current content. Returns false if a replica must be asked. */
bool mirror_give_content(struct mount *mount, struct inode *inode);

/* True if the subtree promise covers the node, so that it needs no promise of its own. */
bool mirror_covers(const struct mount *mount, uint64_t ino);

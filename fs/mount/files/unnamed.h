/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that were opened without a name (O_TMPFILE).
 *
 * Only this mount knows such a file. Its inode is `gone` and has a number that no node of the tree has, and its
 * content is a pending change. The first link creates the node with everything in one log entry. A file that never
 * gets a name is never stored.
 *
 *     (none) --open--> unnamed --link--> being named --done--> an ordinary file
 *                         |   ^               |
 *                      forgotten +--- refused --+
 */
#pragma once

#include "common/wire.h"
#include "fs/mount/nodes/inode.h"

struct publish;
struct unnamed;

/* Creates an unnamed file with the mode and owners of `attr`. *out has no reference. ERR_MEMORY. */
enum err unnamed_new(struct mount *mount, const Wire__Attr *attr, struct inode **out);

/* True if the inode is an O_TMPFILE file that has no name yet. */
bool unnamed_is(const struct inode *inode);

/* Makes the next publish give the file this name; if that fails, the file stays unnamed. Nothing may be in flight. */
void unnamed_name(const struct inode *inode, uint64_t parent, const char *name, size_t len);

/* Call when the kernel forgets a nodeid. Discards the file if it is still unnamed. */
void unnamed_forgotten(struct mount *mount, uint64_t nodeid);

/* Returns the n-th extended attribute, or NULL after the last. */
const Wire__XattrOp *unnamed_xattr(const struct inode *inode, size_t n);
/* Sets an attribute; a NULL value removes it. ERR_BUSY (the file is being named), ERR_XATTR_NONE, ERR_XATTRS_FULL,
 * ERR_MEMORY. */
enum err unnamed_set_xattr(const struct inode *inode, const char *name, const void *value,
                           size_t len);

/* ---- for publish_run.c ---- */

/* The operation that creates the node, without its data; NULL if the file is not being named. Valid until the
 * answer. */
const Wire__CreateOp *unnamed_create(const struct unnamed *unnamed);
/* Turns the file into the node that was created. ERR_TIMEOUT: the mount already knows the node, because after a
 * reconnect a lookup was answered before the creation. The file then stays unnamed. */
enum err unnamed_created(struct publish *publish, const Wire__Answer *answer);
/* Call when the creation failed. The sent changes become pending again. */
void unnamed_refused(struct publish *publish);
void unnamed_free(struct unnamed *unnamed); /* NULL is fine */

/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that were opened without a name (O_TMPFILE).
 *
 * Only this mount knows such a file. Its inode is marked `gone`, and its ino differs from all inos in the tree. Its
 * content is a pending change. The first link creates the node with its content and attributes in one log entry. A file
 * that never gets a name is never stored.
 *
 *     (none) --open--> unnamed --link--> being named --done--> an ordinary file
 *                         |   ^               |
 *                      forgotten +--- refused --+
 *
 * While the file is unnamed, nothing is published. While it is being named, the entry that creates it is in flight.
 *
 * An unnamed file cannot be locked (ENOLCK), and the umask applies to it even under a default ACL. The link gives it a
 * new st_ino, and can be repeated after a failure. A link into a directory with a lifetime gives EXDEV.
 */
#pragma once

#include "common/wire/wire.h"
#include "fs/mount/nodes/inode.h"

struct publish;
struct unnamed;

/* Creates an unnamed file with the mode, owner and group of `attr`. No reference is taken on *out. Fails with ERR_MEMORY if the handover memory is full. */
enum err unnamed_new(struct mount *mount, const Wire__Attr *attr, struct inode **out);

/* True if the inode is an O_TMPFILE file that has no name yet. */
bool unnamed_is(const struct inode *inode);

/* Makes the next publish give the file this name. If that publish fails, the file stays unnamed. Call only while no
 * publish of the file is in flight. */
void unnamed_name(const struct inode *inode, uint64_t parent, const char *name, size_t len);

/* Call when the kernel forgets a nodeid. Discards the file if it is still unnamed. */
void unnamed_forgotten(struct mount *mount, uint64_t nodeid);

/* Returns the n-th extended attribute, or NULL after the last. */
const Wire__XattrOp *unnamed_xattr(const struct inode *inode, size_t n);
/* Sets an extended attribute, or removes it if `value` is NULL. Fails with ERR_BUSY while the file is being linked, or
 * with ERR_XATTR_NONE or ERR_XATTRS_FULL. */
enum err unnamed_set_xattr(const struct inode *inode, const char *name, const void *value,
                           size_t len);

/* ---- for publish_run.c ---- */

/* Returns the operation that creates the node, without its data. Returns NULL unless the file is being given a name.
 * The result is valid until the answer arrives. */
const Wire__CreateOp *unnamed_create(const struct unnamed *unnamed);
/* Turns the unnamed file into the node that was created. Fails with ERR_TIMEOUT if the mount already has another inode
 * for that node, and the file then stays unnamed. This can happen after a reconnect, if a lookup of the new name is
 * answered before the creation. */
enum err unnamed_created(struct publish *publish, const Wire__Answer *answer);
/* Call when the creation failed. The sent changes become pending again. */
void unnamed_refused(struct publish *publish);
void unnamed_free(struct unnamed *unnamed); /* `unnamed` may be NULL */

/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches the stored extended attributes of a node. The kernel asks for the ACL at each access by a user other than the
 * owner. So an unknown ACL costs a round trip, and in an outage it makes the node and everything below it unreadable.
 *
 * The whole list is valid until the node changes. The ACL stays valid until the node's permissions change, and refill.h
 * then fetches it again. An old ACL is never used, because it might grant access that has been revoked.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* True if inode->xattrs.cached has all current attributes, or at least the current ACL. */
bool xattr_cache_has_all(const struct inode *inode);
bool xattr_cache_has_acl(const struct inode *inode);

/* Caches the answer to an XattrsRead that was made for no particular user. Call after inode_take. */
void xattr_cache_keep(struct inode *inode, const Wire__Answer *answer);

/* Keeps the whole list across an event that has changed only the node's data or names. Call before inode_take. */
void xattr_cache_carry(struct mount *mount, const Wire__Attr *attr);

/* True if the node's ACL may differ once it has the attributes `attr`. */
bool xattr_cache_loses_acl(const struct mount *mount, const struct inode *inode,
                           const Wire__Attr *attr);

void xattr_cache_forget(struct inode *inode);

/* True if the kernel would have to wait for the ACL, no fetch is in flight, and the mount may fetch it for all users. */
bool xattr_cache_lacks_acl(const struct mount *mount, const struct inode *inode);

/* Fetches the attributes into the cache, and then calls `done`. If this returns an error, `done` is not called. */
enum err xattr_cache_fetch(struct mount *mount, struct inode *inode,
                           void (*done)(void *arg, enum err err), void *arg);

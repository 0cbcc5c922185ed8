/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches again what a change has taken from the cache: the data of a file that was replaced or changed, its new name, and
 * the ACL of a file or directory. Otherwise an outage would make exactly those files unreadable that were edited last. A
 * mirror does not need this.
 *
 * Only a file or symlink that a program has opened is fetched again. The next read still needs a replica in these
 * cases:
 * - The changed file has more than 1 MiB and is not open, or more than 1,024 files have changed at once.
 * - The path now leads to files that this host has never read, because a directory was replaced or a symlink was
 *   switched.
 * - The mount was disconnected while names in the file's directory changed, or it has been reloaded.
 * - The kernel has forgotten the file, to free memory or because a directory above it was renamed.
 * - The mount lacks the ACL of a node with extended attributes: its owner was the only reader before, or the ACL is too
 *   large to be cached.
 * - The host has a --no-root key.
 */
#pragma once

#include "common/base/array.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/inode.h"

/* Call for each event, before it is applied. */
void refill_note_event(struct mount *mount, const Wire__Event *event);

/* Call when this host has changed a name, for which it gets no event, while the old name is still cached. Releases the
 * file that had the name. */
void refill_note_own(struct mount *mount, struct inode *dir, const char *name, size_t len);

/* Call when this host has renamed `inode` to this name: after refill_note_own for the new name, and before that for the
 * old name, which releases the file. `inode` may be NULL. */
void refill_note_own_rename(struct mount *mount, const struct inode *inode, const struct inode *dir,
                            const char *name, size_t len);

/* Call when the node's ACL may have changed. Fetches it soon, if programs use the node. */
void refill_acl(struct mount *mount, struct inode *inode);

/* Call after all calls to the replica have ended. */
void refills_end(struct mount *mount);

/* mount->refills. */
struct refills {
    struct refill *table; /* by directory and name, the oldest first */
    ARRAY(uint64_t) acls; /* the inos whose ACL is due */
    unsigned acl_calls;   /* in flight */
    struct timer timer;
};

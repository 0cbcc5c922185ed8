/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies the changes of other clients, which arrive as events from the replica, to the mount's tables and to the
 * kernel's caches. For example, an event says that f has new data. The inode gets the new attributes and content, the
 * readers of f keep their version (nodes/version.h), the kernel's pages are invalidated, and watchers are told
 * (inject/inject.h).
 *
 * Events are lost while the connection is down, and the next replica knows nothing of the promises of the last one.
 * Emptying the caches would be correct, but every host would then fetch everything at once. So the mount "reclaims" its
 * promises: it names the nodes that it has cached, and the replica reports those that have changed. Replies wait until
 * then.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* Applies one event. Events arrive in commit order. */
void changes_event(struct mount *mount, const Wire__Event *event);

/* Reclaims the cache promises after the client has connected to a replica, which may be a different one than before. */
void changes_attached(struct mount *mount);

/* Gets promises for the cached nodes that a mirror does not cover. Replies wait until the replica has reported the
 * changes of these nodes. */
void changes_reclaim(struct mount *mount);

/* Makes the next reclaim cover a change of its own that the mount has missed, whose zxid is at least `zxid`. */
void changes_note_unreported(struct mount *mount, uint64_t zxid);

/* Brings an inode to a state that a mirror has learned. That state can be older than the inode's, after a restore.
 * The caller must hold a reference to the inode. */
void changes_resync(struct mount *mount, struct inode *inode, const Wire__Attr *attr);

/* Makes another directory the root of the mount. `grant` is that of the answer with `attr`. */
void changes_new_root(struct mount *mount, const Wire__Attr *attr, uint64_t grant);

/* Records that the mount is missing events, usually because the connection is lost. */
void changes_detached(struct mount *mount);

/* Forgets the cached state, so that the mount fetches it again. Call before changes_attached if the ensemble was
 * restored from an older copy (client_status.restores). */
void changes_restored(struct mount *mount);

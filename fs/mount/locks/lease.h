/* SPDX-License-Identifier: Apache-2.0
 *
 * Protects open files that depend on the mount's session. An open file depends on it if a lock was taken through the
 * file, or if its node is removed when the file is closed.
 *
 * Once the session's lease has expired, others may have the lock or the name. Such a descriptor is then "dead":
 * every call on it fails with EIO, permanently. Calls that are already waiting also fail with EIO, although their
 * outcome is unknown. A newly opened file works as usual. A file that only waits for a lock is not affected either, and
 * can wait as long as the session lasts.
 */
#pragma once

#include "fs/mount/base/mount.h"
#include "fs/mount/files/handle.h"

/* True if programs may hold locks or ephemeral nodes of the session. */
bool lease_is_needed(const struct mount *mount);

/* Starts watching for the end of the lease. Call when a handle gets a lock or a node. */
void lease_watch(struct mount *mount);

/* True if the handle is dead; call at each use. When a handle dies, its unsent writes are dropped. */
bool lease_is_dead(struct mount *mount, struct handle *handle);

/* True if this thread's process has the file open and has lost every lock or node that it held there. Call before a
 * change by path. */
bool lease_is_lost_to(struct mount *mount, const struct inode *inode, pid_t tid);

/* Call when the ensemble refuses a change of the inode made under the lock with this fence. If that lock was this
 * session's, the session has lost all its locks on the inode, and the open files that held them are marked dead. */
void lease_refused(struct mount *mount, const struct inode *inode, uint64_t fence);

/* True if a dead handle could read cached pages of this inode without a request to the mount. */
bool lease_forbids_page_cache(const struct inode *inode);

/* Call when a replica answers again, as the lease may have been renewed. */
void lease_attached(struct mount *mount);

/* Call when the session has ended, and with it all its locks and nodes. */
void lease_session_lost(struct mount *mount);

/* mount->lease. */
struct lease {
    int fd;             /* timerfd; fires at the end of the lease, or at once */
    uv_poll_t poll;     /* polls `fd` */
    bool watched;       /* the timer is set for the end of the lease */
    bool fires_at_once; /* tasks may wait on a dead handle: the timer fires at once */
    uint64_t lost_sessions;
    uint64_t lost_locks; /* open files whose locks were lost */
    uint64_t lost_nodes; /* nodes removed because the session ended before their owner did */
};
enum err lease_new(struct mount *mount); /* ERR_MEMORY; ERR_LIMIT: no descriptor is left */
void lease_free(struct lease *lease);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the work of a lock's holder from arriving after the lock is lost.
 *
 * A change survives its session, but a lock does not. For example, SQLite is cut off while it writes its journal. Another
 * host takes the lock and commits. If the journal arrived then, the next reader would roll those commits back. The mount cannot
 * know which files a lock protects, so it goes by processes. A process is "covered" if it belongs to a job, or if it or an
 * ancestor has a locked descriptor open. All processes that the mount cannot see count as one.
 *
 *     at each change       fence_covers        marks the change, because its writer may exit before the session ends
 *     at the session's end fence_session_lost  marks the changes and calls of covered processes, which are then dropped
 *     afterwards           fence_refuses       fails their further changes, until the locked descriptor is closed
 *
 * Appends overwrite nothing, and often are the log that reports the loss. So only those of a job count.
 *
 * At the session's end, the descriptors of a file that a covered process has mapped and may change are dead (lease.h).
 * For a lock without a job, the fence covers the descendants of the maker's session leader, or of the group leader of a
 * job that cannot be stopped, but allows their further changes. With `soft`, it fails only the calls of jobs.
 */
#pragma once

#include "fs/mount/files/handle.h"

/* True if thread `tid` is covered, or if /proc does not tell. With `appends`, only a job counts. */
bool fence_covers(struct mount *mount, pid_t tid, bool appends);

/* True if thread `tid` belongs to a job. */
bool fence_is_in_job(struct mount *mount, pid_t tid);

/* True if thread `tid` must change nothing, because it relies on a lock that is lost. */
bool fence_refuses(struct mount *mount, pid_t tid, bool appends);

/* Call when a process gets a lock. */
void fence_note_lock(struct mount *mount);

/* Call when the session has ended, while its locks and jobs are still recorded. */
void fence_session_lost(struct mount *mount);

/* Call for an open file whose exclusive lock has ended with an earlier process of the mount. */
void fence_adopt(struct mount *mount, struct handle *handle);

#define FENCE_MEMO_SIZE 16u

/* Recent threads for which a question had the answer no. It saves a look into /proc for each write. */
struct fence_memo {
    bool is_needed; /* if false, the answer is no for all threads */
    struct {
        pid_t tid;
        uint64_t until_ms; /* loop time */
    } threads[FENCE_MEMO_SIZE];
};

/* Part of mount->lease. Starts zeroed. */
struct fences {
    struct fence_memo jobs;
    struct fence_memo holders;
    struct fence_memo losers;
};

/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds a keeper's lock in the session of the mount that has its path (fs/client/job_lock.h). The job's lock and its writes then
 * end together, and the mount stops the job, also the work behind sudo.
 *
 * Any call on a mount can hang, even a close. So children make the calls, and the locked file waits in the queue of a socket,
 * which launcher and keeper both have. It stays open until both have ended, so the lock outlasts the death of either.
 */
#pragma once

#include <sys/types.h>

#include "fs/client/job_lock.h"
#include "fs/ctl/core/ctl.h"

struct mount_lock {
    int ends[2]; /* -1 while the lock is in no mount */
};

#define MOUNT_LOCK_NONE ((struct mount_lock){.ends = {-1, -1}})

/* True if the mount that the user has named shows ctl->path, and does not say that it cannot guard the job. */
bool mount_lock_is_offered(const struct ctl *ctl);

/* Returns MOUNT_LOCK_NONE if descriptors run out. */
struct mount_lock mount_lock_open(void);
void mount_lock_close(struct mount_lock *lock);

static inline bool mount_lock_is_used(const struct mount_lock *lock)
{
    return lock->ends[0] >= 0;
}

/* These four fork a child, and return as fork does. The child exits with 0 or an errno of its request. For the first two, ENOTCONN
 * means that the mount has stopped or is stopping.
 *
 * mount_lock_take locks ctl->path, and fails with ESTALE if that has led to another node meanwhile, and with EOVERFLOW
 * if its local path exceeds PATH_MAX. `wanted` must lie in shared
 * memory, and gets the fence. It may be repeated after a failure or a release. */
pid_t mount_lock_probe(const struct ctl *ctl);
pid_t mount_lock_take(const struct mount_lock *lock, const struct ctl *ctl,
                      struct job_lock *wanted);
pid_t mount_lock_check(const struct mount_lock *lock);
pid_t mount_lock_release(const struct mount_lock *lock);

/* True if the job may begin. For the program's own process before its exec: from then on the mount would find and stop it. */
bool mount_lock_is_valid(const struct mount_lock *lock);

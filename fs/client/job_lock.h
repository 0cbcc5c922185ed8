/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets quorumctl take a lock in the session of a mount, which then guards the job as it guards that of flock(1). flock(2) would
 * not do: it has no semaphores, tells no fence, and the mount would stop the process that must report the job's end.
 *
 * The requests are ioctls on an open file of the node. The lock ends with that open file at the latest. The job is all descendants
 * of the caller's parent, which must have the caller's user.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

/* An empty attribute of the relay file (relay_socket.h). It exists if the mount can guard a job of the caller. Reading it
 * fails with ESHUTDOWN while the mount is stopping. */
#define JOB_LOCK_XATTR "user.quorumfs.guards-jobs"

#define JOB_LOCK_SHARED       0x1u
#define JOB_LOCK_WAITS        0x2u
#define JOB_LOCK_NEVER_PAUSES 0x4u /* at the end of the lease the job gets SIGTERM */

struct job_lock {
    uint32_t flags;
    uint32_t slots; /* of a semaphore, or 0 for the node's flock */
    uint64_t fence; /* the answer */
};

/* Fails as flock(2) does, and with ENOLCK if the mount could not stop the job. An open file takes one lock. */
#define JOB_LOCK_TAKE _IOWR('q', 0x71, struct job_lock)
/* Never waits. Fails with EAGAIN if the lease has ended but may return, and with EIO if the job must not go on. */
#define JOB_LOCK_CHECK _IO('q', 0x72)
/* Returns when this host's writes are published and the lock is free. */
#define JOB_LOCK_RELEASE _IO('q', 0x73)

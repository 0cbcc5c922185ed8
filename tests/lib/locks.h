/* SPDX-License-Identifier: Apache-2.0
 *
 * A file on a mount that programs lock, for the tests of fs/mount/locks. The test plays the replica and the kernel.
 * Replaces libfuse.
 */
#pragma once

#include "fs/mount/files/handle.h"
#include "fs/mount/locks/lock.h"
#include "tests/lib/mount_fixture.h"

#define LOCKS_SESSION      77u
#define LOCKS_INO          9u
#define LOCKS_TICKET       90u /* later than the session */
#define LOCKS_OWNER        5u
#define LOCKS_LEASE_MS     200u /* Long enough for a busy machine. */
#define LOCKS_UNANSWERED   (-1)
#define LOCKS_REQUESTS_MAX 4u

/* Only one fixture exists at a time. */
struct locks_fixture {
    struct mount_fixture fixture;
    struct inode *file;
    struct handle *handle;           /* `file`, open for reading and writing */
    int replies[LOCKS_REQUESTS_MAX]; /* the errno of each reply, indexed by request */
    size_t requests;
};
extern struct locks_fixture locks;

/* cmocka's setup and teardown. No request may still wait at the teardown. */
int locks_setup(void **state);
int locks_teardown(void **state);

/* ---- programs, whose locks all have the same owner ---- */

/* Returns a new, unanswered FUSE request. */
fuse_req_t locks_request(void);

/* Requests a lock on the whole file, with the other fields as given. Owner 0 means the usual owner. */
void locks_ask_for(struct handle *through, struct lock_wanted wanted);

/* Requests a lock by fcntl and waits for it. The type NONE unlocks. */
void locks_ask_through(struct handle *through, Wire__LockType type);

/* Requests a write lock through locks.handle. */
void locks_ask(void);

/* Take a lock as the first request, which is granted at once. An flock is a separate lock. */
void locks_take_lock(void);
void locks_take_flock(void);

/* Sends a signal to the waiting program, which must have made the newest request. */
void locks_interrupt(size_t request);

/* Writes one byte. */
void locks_write_through(struct handle *through);
void locks_write_x(void); /* writes one byte through locks.handle */

/* Simulates a close(2) of one descriptor by the lock owner. */
void locks_close_through(struct handle *through);

/* ---- the ensemble ---- */

void locks_answer(size_t index, enum err err, bool queued);

/* Answers a publish. */
void locks_commit(size_t index);

/* Delivers the event that grants LOCKS_TICKET. */
void locks_grant(void);

/* Makes the lease expire soon. */
void locks_begin_lease(void);

/* Runs the loop until the lease expires and the request is answered. */
void locks_end_lease(size_t request);

/* Completes the invalidations that were sent to the kernel. */
void locks_invalidate(void);

/* ---- requests to the ensemble ---- */

void locks_expect_lock_op(size_t index, Wire__LockType type, uint64_t cancel);
void locks_expect_give_back(size_t index);

/* Runs the loop until the mount has made `count` calls. */
void locks_wait_for_calls(size_t count);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Steps for the tests of fs/mount/locks, in which programs lock the `file` of mount_fixture.h. The replies to the
 * programs are named "fcntl", "F_UNLCK", "flock" and "close".
 */
#pragma once

#include <fcntl.h>
#include <unistd.h>

#include "fs/mount/locks/lock.h"
#include "fs/mount/locks/owner.h"
#include "tests/lib/mount_fixture.h"

#define LOCKS_SESSION  77u
#define LOCKS_TICKET   90u /* later than the session */
#define LOCKS_LEASE_MS 200u

extern struct handle *locker; /* This process has opened `file` for reading and writing. */

/* cmocka's setup and teardown. No request may still wait at the teardown. */
int locks_setup(void **state);
int locks_teardown(void **state);

/* ---- Programs ---- */

/* Requests a lock up to the end of the file. Further arguments set other fields; owner 0 means USUAL_OWNER. */
#define locks_ask(handle, space_, type_, ...)                                                  \
    locks_request(handle, (struct lock_wanted){.space = WIRE__LOCK_SPACE__LOCK_SPACE_##space_, \
                                               .type = WIRE__LOCK_TYPE__LOCK_TYPE_##type_,     \
                                               __VA_ARGS__})
void locks_request(struct handle *handle, struct lock_wanted wanted);

/* Requests a write lock by fcntl as this process, which is ready to wait for it. */
void locks_lock(struct handle *handle);

/* Unlocks through `locker`. */
void locks_unlock(void);

/* Request a write lock through `locker` and check the events. The ensemble grants it at once, or queues it. */
void locks_take_lock(void);
void locks_take_flock(void);
void locks_queue(void);

/* Writes "x" at the beginning of the file. */
void locks_write(struct handle *handle);

/* Simulates a close(2) of one descriptor by the lock owner. */
void locks_close(struct handle *handle);

/* ---- The ensemble and the kernel ---- */

/* Answers fixture_call(prefix) with success. A lock or a query is granted. */
void locks_answer(const char *prefix);

/* Answers the oldest write with success, and completes the invalidations. */
void locks_commit(void);

/* Delivers the event that grants LOCKS_TICKET. */
void locks_grant(void);

/* Makes the lease expire soon, but not before locks_wait, however slow the test is. */
void locks_shorten_lease(void);

/* Runs the loop until there is a new event. */
void locks_wait(void);

/* Completes the invalidations that were sent to the kernel. */
void locks_invalidate(void);

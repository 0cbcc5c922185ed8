/* SPDX-License-Identifier: Apache-2.0
 *
 * Orders lock requests after the unlocks that this host has begun (release.h).
 */
#pragma once

#include "fs/mount/locks/lock.h"

/* True if the request need not wait for any unlock of the file. A lock request waits for:
 * - its own owner's unlocks until they are answered, because a late unlock would release the new lock too;
 * - other owners' unlocks until they are sent, because those owners have already closed their files. Their locks must
 *   not block the request.
 * A query waits until all unlocks are answered, because a query could overtake an unlock that was merely sent. */
bool turn_has_come(const struct lock_task *lock);

/* Calls `then` when the request no longer has to wait for earlier unlocks. The call can happen at once. */
void turn_take(struct lock_task *lock, void (*then)(struct task *task));

/* Ends that wait without the call. Does nothing if the request does not wait. */
void turn_leave(struct lock_task *lock);

/* Resumes requests that waited for an unlock to be sent or answered. */
void turn_resume(struct mount *mount);

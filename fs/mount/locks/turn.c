/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the requests that wait for an unlock in a list of their own, apart from the many that may wait in the ensemble.
 */
#include "fs/mount/locks/turn.h"

#include <utlist.h>

#include "fs/mount/locks/owner.h"

/* True if an unlock of this owner is in progress. Also true while the mount is undoing an earlier request of the owner.
 * The program has already got an error for that request. */
static bool owner_is_busy(const struct lock_task *lock)
{
    for (const struct lock_task *other = owner_requests(lock); other != NULL;
         other = other->owner_next) {
        if (other != lock && other->asks && other->task.req == NULL) {
            return true;
        }
    }
    return release_is_in_flight(lock->task.mount, lock->task.inode, lock->wanted.space,
                                lock->wanted.owner);
}

bool turn_has_come(const struct lock_task *lock)
{
    const struct task *task = &lock->task;
    if (!lock->asks) {
        return !release_is_ahead(task->mount, task->inode, true /* sent */);
    }
    return !owner_is_busy(lock) && !release_is_ahead(task->mount, task->inode, false /* sent */);
}

void turn_take(struct lock_task *lock, void (*then)(struct task *task))
{
    lock->task.then = then;
    if (turn_has_come(lock)) {
        then(&lock->task);
        return;
    }
    DL_APPEND2(lock->task.mount->locks->awaiting_turn, lock, turn_previous, turn_next);
    if (!lock->wanted.wait) {
        task_limit_wait(&lock->task);
    }
}

void turn_leave(struct lock_task *lock)
{
    if (lock->turn_previous != NULL) {
        DL_DELETE2(lock->task.mount->locks->awaiting_turn, lock, turn_previous, turn_next);
        lock->turn_previous = NULL;
    }
}

static struct lock_task *next_in_turn(const struct mount *mount)
{
    struct lock_task *lock = mount->locks->awaiting_turn;
    while (lock != NULL && !turn_has_come(lock)) {
        lock = lock->turn_next;
    }
    return lock;
}

void turn_resume(struct mount *mount)
{
    struct lock_task *lock = NULL;
    while (mount->client != NULL && (lock = next_in_turn(mount)) != NULL) {
        turn_leave(lock);
        lock->task.deadline_ms = 0;
        lock->task.then(&lock->task);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Requests for locks. Handed them by ops_lock.c, events and states by life.c and lease.c; hands on to the client,
 * what an owner has to owner.c, and what is given back to release.c.
 *
 * Invariant 1: a lock is noted at its handle before it is asked for (owner.h), and again when the owner has it, as a
 * close by another thread takes the note. It is forgotten when the ensemble has said that it has nothing. Only a
 * lock that a program was told of can be lost (lease.h).
 * Invariant 2: what an owner had is given back before the owner asks anew (release.c).
 * Invariant 3: who has a ticket waits until the ensemble has said what became of it, or the session is
 * gone. A grant counts under a valid lease only; one that has ended is revived by an attach, behind which
 * the ticket is asked about again.
 * Invariant 4: nobody gets a lock of a file through a descriptor that was opened by a name which another host had taken
 * away. Opening a file for reading is no read barrier unless it is empty, so the first request for a lock is one.
 */
#include "fs/mount/locks/lock.h"

#include <errno.h>
#include <stddef.h>
#include <stdlib.h>

#include <utlist.h>

#include "common/check.h"
#include "common/logging.h"
#include "fs/mount/files/unfinished.h"
#include "fs/mount/files/version.h"
#include "fs/mount/locks/lease.h"
#include "fs/mount/locks/owner.h"
#include "fs/mount/locks/release.h"
#include "fs/mount/nodes/moved.h"

static struct release *note_of(const struct lock_task *lock)
{
    return owner_find(lock->task.handle, lock->wanted.space, lock->wanted.owner);
}

static enum err note(const struct lock_task *lock)
{
    return owner_note(lock->task.mount, lock->task.handle, &lock->wanted);
}

static void drop_note(const struct lock_task *lock)
{
    release_free(owner_take(lock->task.handle, lock->wanted.space, lock->wanted.owner));
}

/* Its program is being told. */
static void note_held(const struct lock_task *lock)
{
    struct release *noted = note_of(lock);
    if (noted != NULL) { /* A close by another thread may have given it back. */
        noted->grasp = GRASP_HELD;
        noted->writes = noted->writes || lock->wanted.type != WIRE__LOCK_TYPE__LOCK_TYPE_READ;
        noted->fence = lock->zxid;
        noted->lock.holder = lock->wanted.holder;
        lease_watch(lock->task.mount);
    }
}

/* ---- turns ---- */

/* Another request about a lock of the same owner. */
static bool is_of_owner(const struct lock_task *other, const struct lock_task *lock)
{
    return other != lock && other->asks && other->task.inode == lock->task.inode &&
           other->wanted.space == lock->wanted.space && other->wanted.owner == lock->wanted.owner;
}

/* Some of what this owner had is not given back yet. */
static bool owner_is_busy(const struct lock_task *lock)
{
    const struct mount *mount = lock->task.mount;
    const struct lock_task *other = NULL;
    DL_FOREACH2(mount->locks->tasks, other, next)
    {
        if (other->task.req == NULL && is_of_owner(other, lock)) {
            return true;
        }
    }
    return release_is_under_way(mount, lock->task.inode, lock->wanted.space, lock->wanted.owner);
}

/* Locks that are being given back come first. Those of the same owner would take the new lock with them; those of
 * others belong to files that are closed already. A read of the locks is not ordered with writes that were sent, so it
 * waits until they have ended. */
static bool has_turn(const struct lock_task *lock)
{
    const struct task *task = &lock->task;
    if (!lock->asks) {
        return !release_is_ahead(task->mount, task->inode, true /* sent */);
    }
    return !owner_is_busy(lock) && !release_is_ahead(task->mount, task->inode, false /* sent */);
}

static struct lock_task *next_in_turn(const struct mount *mount)
{
    struct lock_task *lock = mount->locks->tasks;
    while (lock != NULL && (!lock->is_in_turn || !has_turn(lock))) {
        lock = lock->next;
    }
    return lock;
}

void lock_go_on(struct mount *mount)
{
    struct lock_task *lock = NULL;
    while (mount->client != NULL && (lock = next_in_turn(mount)) != NULL) {
        lock->is_in_turn = false;
        lock->task.deadline_ms = 0;
        lock->task.then(&lock->task);
    }
}

/* Waits for its turn, if it has not come. */
static void take_turn(struct lock_task *lock, void (*then)(struct task *task))
{
    lock->task.then = then;
    if (has_turn(lock)) {
        then(&lock->task);
        return;
    }
    lock->is_in_turn = true;
    if (!lock->wanted.wait) {
        task_limit_wait(&lock->task);
    }
}

/* ---- waiting ---- */

static void ask_about_ticket(struct lock_task *lock);

static bool waits(const struct lock_task *lock)
{
    return lock->ticket != 0 && lock->task.call == NULL && lock->task.turn.list == NULL;
}

void lock_session_lost(struct mount *mount)
{
    struct lock_task *lock = mount->locks->tasks;
    while (lock != NULL) {
        if (waits(lock)) {
            task_fail(&lock->task, ERR_SESSION_EXPIRED);
            lock = mount->locks->tasks; /* Others may have ended with it. */
        } else {
            lock = lock->next;
        }
    }
}

/* A replica that knows the end of the session says that nothing waits, too: only a valid lease of the
 * session that asked says that what was granted is ours. */
static void reply_got(struct task *task)
{
    const struct lock_task *lock = (void *)task;
    struct client_status status;
    client_status(task->mount->client, &status);
    bool is_same = lock->session == status.session;
    if (is_same && status.lease_valid) {
        note_held(lock);
        task_reply_ok(task);
    } else if (!is_same || lock->ticket == 0) {
        task_lose(task);
    } /* Else lock_attached asks again. */
}

/* It has been answered EIO, but has just the lock that it asked for. */
static void give_back_lost(struct task *task)
{
    struct release *release = task->release;
    task->release = NULL;
    release_begin(release, RELEASE_AT_ONCE);
    task_end(task);
}

/* The answer waits until the kernel has forgotten old data: the new owner must see earlier changes. */
static void got_it(struct lock_task *lock)
{
    struct task *task = &lock->task;
    if (task->req == NULL) {
        give_back_lost(task);
        return;
    }
    enum err err = note(lock);
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    task->has_lock = true;
    owner_watch(task->handle, &lock->wanted, fuse_req_ctx(task->req)->pid);
    task_reply(task, reply_got);
}

/* The task has been interrupted while it waits for a lock. */
static void give_up(struct task *task)
{
    task->gave_up = true;
    ask_about_ticket((void *)task);
}

/* The task has been answered EIO and has no call: nothing stays behind of what it asked for. */
static void lose(struct task *task)
{
    struct lock_task *lock = (void *)task;
    lock->is_in_turn = false;
    if (lock->ticket != 0) {
        give_up(task);
    } else if (task->has_lock) {
        give_back_lost(task);
    } else {
        task_end(task);
    }
}

void lock_granted(struct mount *mount, const Wire__Event *event)
{
    struct lock_task *lock = mount->locks->tasks;
    while (lock != NULL && lock->ticket != event->ticket) {
        lock = lock->next;
    }
    if (lock != NULL && waits(lock)) {
        got_it(lock); /* A task that gives up learns it from the answer. */
    }
}

static void looked(struct task *task, enum err err, const Wire__Answer *answer)
{
    if (err == ERR_SESSION_EXPIRED || err == ERR_CLOSED) {
        task_fail(task, err);
    } else if (err == ERR_OK && !answer->queued) {
        got_it((void *)task);
    } else if (task->gave_up) {
        give_up(task);
    }
}

static void gave_up(struct task *task, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    if (err == ERR_OK) {
        got_it((void *)task); /* It came first. */
    } else {
        task_fail(task, err);
    }
}

/* Whether the ticket waits still; or, from who gave up, to cancel it. */
static void ask_about_ticket(struct lock_task *lock)
{
    struct task *task = &lock->task;
    uint64_t ino = task->inode->ino;
    Wire__LockSpace space = lock->wanted.space;
    Wire__Request *request = task->gave_up
                                 ? REQUEST_LOCK(ino, .space = space, .cancel = lock->ticket)
                                 : REQUEST_LOCK_READ(ino, .space = space, .ticket = lock->ticket);
    task->patient = true;
    lock->is_unasked = task_try_call(task, request, task->gave_up ? gave_up : looked) != ERR_OK;
    if (lock->is_unasked) {
        release_try_later(task->mount);
    }
}

void lock_attached(struct mount *mount)
{
    struct lock_task *lock = NULL;
    DL_FOREACH2(mount->locks->tasks, lock, next)
    {
        if (waits(lock)) {
            ask_about_ticket(lock);
        }
    }
}

void lock_ask_again(struct mount *mount)
{
    struct lock_task *lock = NULL;
    DL_FOREACH2(mount->locks->tasks, lock, next)
    {
        if (lock->is_unasked && waits(lock)) {
            ask_about_ticket(lock);
        }
    }
}

/* ---- asking ---- */

static void changed(struct task *task, enum err err, const Wire__Answer *answer)
{
    struct lock_task *lock = (void *)task;
    struct client_status status;
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    client_status(task->mount->client, &status);
    lock->session = status.session;
    lock->zxid = answer->zxid;
    if (lock->wanted.wait) {
        lock->ticket = answer->zxid; /* One that does not wait in the ensemble is a lock. */
        task->hooks.give_up = give_up;
    }
    if (!answer->queued) {
        got_it(lock);
    } else if (task->gave_up) {
        give_up(task);
    }
}

static void ask(struct task *task)
{
    const struct lock_wanted *wanted = &((struct lock_task *)(void *)task)->wanted;
    if (wanted->space == WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK) {
        /* One of the other type is given back first, though the new one may be refused. */
        owner_forget_fence(task->mount, task->inode, wanted->space, wanted->owner);
    }
    task->patient = wanted->wait; /* A wait has no deadline. */
    task_call(task, LOCK_REQUEST(task->inode->ino, wanted), changed);
}

/* ---- giving back when asked ---- */

/* Another request asks for a lock of this owner, and may have got it after the unlock. */
static bool is_asked_for(const struct lock_task *lock)
{
    const struct lock_task *other = NULL;
    DL_FOREACH2(lock->task.mount->locks->tasks, other, next)
    {
        if (is_of_owner(other, lock) && other->wanted.type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE) {
            return true;
        }
    }
    return false;
}

/* The ensemble has it back. */
static void given_back(struct task *task, enum err err)
{
    const struct lock_task *lock = (void *)task;
    const struct lock_wanted *wanted = &lock->wanted;
    if (err != ERR_OK) {
        task_fail(task, err);
        return;
    }
    if (wanted->start == 0 && wanted->end == UINT64_MAX && !is_asked_for(lock)) {
        drop_note(lock);
    }
    task_reply(task, task_reply_ok);
}

/* Behind what was written under the lock: then others may have it. */
static void give_back(struct task *task)
{
    struct release *release = task->release;
    /* A program that was told EINTR would take the lock for its own still. */
    task->uninterruptible = true;
    if (mount_is_without_leader(task->mount)) {
        task->release = NULL;
        task_fail(task, ERR_TIMEOUT); /* It will be done, but nobody knows when. */
    } else {
        task->done = given_back;
        release_await(release, task);
    }
    release_begin(release, RELEASE_BEHIND_WRITES);
}

/* A downgrade from a write lock to a read lock lets others read, so changes are published first. */
static enum err publish_before_downgrade(const struct lock_task *lock)
{
    const struct release *noted = note_of(lock);
    if (lock->wanted.type != WIRE__LOCK_TYPE__LOCK_TYPE_READ || noted == NULL || !noted->writes) {
        return ERR_OK;
    }
    struct release *release = release_new(lock->task.mount, lock->task.inode, &lock->wanted);
    if (release == NULL) {
        return ERR_MEMORY;
    }
    release->keeps = true;
    release_begin(release, RELEASE_BEHIND_WRITES);
    return ERR_OK;
}

/* ---- requests ---- */

/* It ends though the owner may still have what the task is about, and nothing else gives it back: an
 * unlock that waited in vain for a publish; a lock of unknown outcome, whose note a close has taken. What
 * was lost has been given back with its handle, or has gone with the session. */
static bool leaves_something(const struct lock_task *lock)
{
    return lock->task.req != NULL && lock->task.err != ERR_SESSION_EXPIRED &&
           (lock->wanted.type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE || note_of(lock) == NULL);
}

/* Surely nothing has come of the question. */
static bool is_refusal(enum err err)
{
    return err == ERR_LOCKED || err == ERR_DEADLOCK || err == ERR_LOCKS_FULL ||
           err == ERR_CANCELED || err == ERR_NO_LEADER || err == ERR_SESSION_EXPIRED;
}

/* If the request got no lock, its note is not needed. */
static void note_failure(const struct lock_task *lock)
{
    struct release *noted = note_of(lock);
    if (noted == NULL || noted->grasp != GRASP_ASKED) {
        return;
    }
    if (!is_refusal(lock->task.err)) {
        noted->grasp = GRASP_UNKNOWN;
    } else if (!is_asked_for(lock)) {
        drop_note(lock);
    }
}

static void ended(struct task *task)
{
    struct lock_task *lock = (void *)task;
    struct release *release = task->release;
    DL_DELETE2(task->mount->locks->tasks, lock, previous, next);
    if (!lock->asks) {
        return;
    }
    if (release != NULL && release->begun) {
        release_leave(task); /* It goes on without. */
    } else if (release != NULL && leaves_something(lock)) {
        release_begin(release, RELEASE_BEHIND_WRITES);
    } else {
        release_free(release);
    }
    if (task->req == NULL) {
        lock_go_on(task->mount); /* It was lost. */
    } else if (task->err != ERR_OK && lock->wanted.type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE) {
        note_failure(lock);
    }
}

static struct lock_task *lock_task_new(fuse_req_t req, const struct fuse_file_info *fi,
                                       const struct lock_wanted *wanted)
{
    struct lock_task *lock = task_new_for_file(req, fi, sizeof *lock);
    if (lock != NULL) {
        lock->wanted = *wanted;
        lock->task.ended = ended;
        DL_APPEND2(lock->task.mount->locks->tasks, lock, previous, next);
    }
    return lock;
}

void lock_look(fuse_req_t req, const struct fuse_file_info *fi, const struct lock_wanted *wanted,
               void (*then)(struct task *task))
{
    struct lock_task *lock = lock_task_new(req, fi, wanted);
    if (lock != NULL) {
        take_turn(lock, then);
    }
}

/* Asks for the lock, behind what was given back. */
static enum err begin(struct lock_task *lock)
{
    struct task *task = &lock->task;
    if (lock->wanted.space == WIRE__LOCK_SPACE__LOCK_SPACE_RANGE) {
        task->inode->has_range_locks = true;
        owner_end_gone(task->handle, lock->wanted.owner);
    }
    enum err err = note(lock);
    if (err == ERR_OK) {
        err = publish_before_downgrade(lock);
    }
    if (err == ERR_OK && !lock->wanted.wait && !has_turn(lock) &&
        mount_is_without_leader(task->mount)) {
        err = ERR_NO_LEADER;
    }
    return err;
}

static void change(struct lock_task *lock)
{
    struct task *task = &lock->task;
    lock->asks = true;
    lock->wanted.holder = process_family(fuse_req_ctx(task->req)->pid);
    task->hooks.lose = lose;
    task->release = release_new(task->mount, task->inode, &lock->wanted);
    if (task->release == NULL) {
        task_fail(task, ERR_MEMORY);
        return;
    }
    if (lock->wanted.type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE) {
        give_back(task);
        return;
    }
    enum err err = begin(lock);
    if (err != ERR_OK) {
        task_fail(task, err);
    } else {
        take_turn(lock, ask);
    }
}

/* All that was committed before the request is known here. */
static void check_names(struct task *task)
{
    struct handle *handle = task->handle;
    if (handle->path_is_doubtful ||
        moved_before_open(task->mount, task->inode, handle->opened_mark, handle->opened_ms)) {
        task_fail(task, ERR_STALE);
        return;
    }
    handle->names_unchecked = false;
    change((void *)task);
}

static void synced(struct task *task, enum err err, const Wire__Answer *answer)
{
    (void)answer;
    if (err != ERR_OK) {
        task_fail(task, err == ERR_TIMEOUT ? ERR_NO_LEADER : err); /* It has changed nothing. */
    } else {
        task_reply(
            task,
            check_names); /* After a reconnect its turn comes when the mount knows what it missed. */
    }
}

void lock_change(fuse_req_t req, const struct fuse_file_info *fi, const struct lock_wanted *wanted)
{
    struct lock_task *lock = lock_task_new(req, fi, wanted);
    if (lock == NULL) {
        return;
    }
    bool is_unlock = wanted->type == WIRE__LOCK_TYPE__LOCK_TYPE_NONE;
    if (!is_unlock) { /* The holder of a lock must see the changes of the holder before. */
        lock->task.handle->is_locker = true;
        version_leave(lock->task.mount, lock->task.handle);
        unfinished_locked(lock->task.mount, lock->task.handle);
    }
    if (!is_unlock && lock->task.handle->names_unchecked) {
        lock->task.patient = wanted->wait;
        task_call(&lock->task, REQUEST_SYNC(), synced);
    } else {
        change(lock);
    }
}

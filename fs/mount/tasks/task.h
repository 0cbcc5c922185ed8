/* SPDX-License-Identifier: Apache-2.0
 *
 * One request of the kernel that waits for something: an answer of the replica, a publish, a fetch,
 * its turn in the order of answers. Ends exactly once, by a fuse_reply_* and task_end.
 *
 * A signal to the caller (INTERRUPT) ends the wait with EINTR if the answer cannot be soon; but a call that was sent is first
 * cancelled, and its outcome is the answer.
 *
 * A task is lost when its open file is dead (lease.h). It is answered with EIO at once, and stays without its request
 * until its call has ended.
 */
#ifndef QUORUMFS_TASK_H
#define QUORUMFS_TASK_H

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "common/limits.h"
#include "common/wire.h"
#include "fs/mount/base/caller.h"
#include "fs/mount/base/mount.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/inode.h"

struct release;

/* Operations that need more embed it as the first member of a struct of their own. */
struct task {
    struct mount *mount;
    struct task *previous; /* in mount->tasks->first */
    struct task *next;

    /* The request. */
    fuse_req_t req;           /* NULL: it is lost */
    struct fuse_file_info fi; /* if it has one */
    bool kills_privilege;     /* the kernel asks to clear suid and sgid */
    bool
        holds_pages; /* the kernel writes no pages until it is answered: it must not wait for them */

    /* What it is about. */
    struct inode *inode;   /* one reference, or NULL */
    struct handle *handle; /* the open file that it came through, or NULL */
    struct caller *caller; /* who asks: of an open file who opened it; one reference, or NULL */
    uint64_t mark;         /* mount->change_count when the answer came */

    /* What it waits for, and what is called then. */
    struct call *call;
    void (*answered)(struct task *task, enum err err, const Wire__Answer *answer);
    struct fetch_waiter fetch;
    struct publish_waiter publish;
    void (*done)(struct task *task, enum err err); /* a fetch or publish */
    struct order_waiter turn;
    void (*reply)(struct task *task); /* its turn in the order of answers */
    void (*then)(struct task *task);  /* a barrier, a pause, room.c, lock.c */

    struct task *paused_previous; /* in mount->tasks->paused; NULL: it is not */
    struct task *paused_next;
    uint64_t deadline_ms;    /* of a wait for a publish, or for a cancel of a ticket; 0: none */
    uint64_t signalled_ms;   /* when a signal came to the caller; 0: none */
    uint64_t interrupted_ms; /* when that is looked at next; 0: not at all */
    bool uninterruptible;
    bool patient;     /* its calls have no deadline */
    uint32_t call_ms; /* their deadline; 0: that of the mount */
    bool gave_up;     /* interrupted or lost while a lock is asked or waited for */

    /* How it ends. */
    enum err err;
    void (*ended)(struct task *task); /* drops what the operation has; or NULL */
    struct release
        *release;       /* what it waits for to be given back, or is to give back itself; or NULL */
    struct task_hooks { /* set by locks/; NULL: nothing special */
        void (*lose)(struct task *task);    /* it is lost and has no call: instead of task_end */
        void (*give_up)(struct task *task); /* it has a ticket, which must be cancelled */
        uint64_t (*progress_ms)(const struct task *task); /* when what it waits for last went on */
    } hooks;
    bool has_lock; /* it was granted: who is told that must not read what is old */
};

/* mount->tasks. */
struct tasks {
    struct task *first; /* requests of the kernel that wait */
    struct timer *timer;
    struct task *paused;
    struct timer *pause_timer;
    /* What this open file had of the session is lost (lease.h). Set by parts.c. */
    bool (*is_dead)(struct mount *mount, struct handle *handle);
};

/* The mount that the kernel asks. */
static inline struct mount *task_mount(fuse_req_t req)
{
    return fuse_req_userdata(req);
}

/* A task about this inode (NULL: none), in a struct of this size, of which the rest is zeroed. Without memory:
 * answers ENOMEM and returns NULL. */
void *task_new(fuse_req_t req, struct inode *inode, size_t bytes);

/* Who has made a request of the kernel, with one reference; NULL: no memory. */
struct caller *task_read_caller(fuse_req_t req);

/* The open file of a request. */
static inline struct handle *task_handle(const struct fuse_file_info *fi)
{
    return (struct handle *)(uintptr_t)fi->fh;
}

/* A task that came through an open file. */
void *task_new_for_file(fuse_req_t req, const struct fuse_file_info *fi, size_t bytes);

/* What this open file had of the session is lost. Then the request has been answered with EIO. */
bool task_is_refused(fuse_req_t req, struct handle *handle);

/* Behind the reply. */
void task_end(struct task *task);

/* Answers with an error and ends. The second keeps the order of answers. */
void task_fail(struct task *task, enum err err);
void task_fail_in_order(struct task *task, enum err err);

/* Its open file is dead: answered with EIO, whatever it waits for. */
void task_lose(struct task *task);

/* The same for all whose open files are dead. */
void task_lose_dead(struct mount *mount);

/* Calls `reply` now or when all invalidations handed over until now have taken effect (order.h). */
void task_reply(struct task *task, void (*reply)(struct task *task));

/* Answers with success. */
void task_reply_ok(struct task *task);

/* Calls the replica; `done` comes later from the loop, or the task is failed at once. Fills in
 * task->mark before `done`. */
void task_call(struct task *task, Wire__Request *request,
               void (*done)(struct task *task, enum err err, const Wire__Answer *answer));

/* The same, but without a place for the call (ERR_LIMIT, ERR_MEMORY, ERR_CLOSED) the task goes on
 * waiting. */
enum err task_try_call(struct task *task, Wire__Request *request,
                       void (*done)(struct task *task, enum err err, const Wire__Answer *answer));

/* Calls for the attributes of the node of this name in the directory `ino`; without a name, those of
 * `ino` itself. */
void task_look_up(struct task *task, uint64_t ino, const char *name, size_t name_len,
                  void (*done)(struct task *task, enum err err, const Wire__Answer *answer));

/* A read barrier: `then` comes when this replica has applied all that was committed when it was
 * asked; on errors the task fails. */
void task_barrier(struct task *task, void (*then)(struct task *task));

/* Calls `then` after a millisecond, for a task that waits a moment for other programs of this host. */
void task_pause(struct task *task, void (*then)(struct task *task));

/* Fetches the data of task->inode / waits for the publish of what it has now. */
void task_fetch(struct task *task, void (*done)(struct task *task, enum err err));
void task_publish(struct task *task, void (*done)(struct task *task, enum err err));

/* Waits for the publish that is under way now. */
void task_await_publish(struct task *task, void (*done)(struct task *task, enum err err));

/* What it waits for without a call has the deadline of a write. */
void task_limit_wait(struct task *task);

/* The errno for an answer to the kernel about nodes that it holds. */
int task_errno(enum err err);

/* Takes over all attributes of an answer: nodes that are known, and the main one too if `make`.
 * Returns the main node, or NULL. That of a transaction is the one of its last part. */
struct inode *task_take_answer(struct mount *mount, const Wire__Answer *answer, bool make);

/* At the end, when the calls have ended. */
void task_fail_all(struct mount *mount);

enum err tasks_new(struct mount *mount); /* ERR_MEMORY */
void tasks_free(struct tasks *tasks);

#endif

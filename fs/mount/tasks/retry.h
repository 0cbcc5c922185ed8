/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the system call of each thread: the names that the kernel has looked up for it (its "walk"), and whether this
 * is its second try.
 *
 * The mount answers lookups from memory, so a walk can miss a change that another host has just made. After ESTALE the
 * kernel walks the path again and repeats the request, at most once per system call. The mount uses this second try to
 * redirect a program to another file or kernel inode, and must not answer it with ESTALE.
 *
 * The kernel does not say where a system call begins. So a walk can include lookups of the thread's earlier calls, which
 * costs at most a needless retry. A thread in a pid namespace that the mount cannot see has no walk.
 */
#pragma once

#include "fs/mount/nodes/kinode.h"
#include "fs/mount/tasks/task.h"

/* A walk remembers this many of its last lookups. */
#define WALK_STEPS_MAX 32u

enum attempt {
    ATTEMPT_FIRST,
    ATTEMPT_UNASKED, /* a second try after a lookup has failed */
    /* A second try that no lookup preceded. The kernel skips the lookup if the path ends in a bind mount, /proc/PID/fd
     * or a file handle. */
    ATTEMPT_SAME_PATH,
    ATTEMPT_LOOKED_UP, /* a second try after a lookup */
};

struct walk {
    UT_hash_handle hh;
    pid_t tid;
    uint64_t used_ms;
    enum attempt attempt;
    enum purpose purpose;          /* of a second try */
    uint64_t call_hash;            /* process_call_hash of a second try, or 0 if unknown */
    struct path_age path;          /* a second try is at least this current */
    struct handover_retry *record; /* tells the next mount process of a second try; or NULL */
    bool has_missed;               /* the last lookup has found no node */
    uint64_t
        offered; /* a moved directory that the thread has not entered yet (ops_moved.c), or 0 */
    uint64_t offered_parent; /* the nodeid in which the thread has found it */
    uint64_t aliases;        /* handover_head.aliases at that time */
    size_t count;
    struct walk_step {
        uint64_t ino;
        uint64_t mark; /* mount->change_count at the lookup */
        bool is_symlink;
    } steps[WALK_STEPS_MAX];
};

/* ---- lookups ---- */

/* Returns the walk of a thread, or NULL if it has none. */
struct walk *retry_find_walk(struct mount *mount, pid_t tid);

/* Records that a LOOKUP in `dir` has found task->inode, or no node if that is NULL. */
void retry_note_lookup(const struct task *task, const struct inode *dir);

/* Answers a LOOKUP in a directory that another host has removed. The path may lead to a new directory now, so the first
 * try gets ESTALE, and the second ENOENT. But the kernel does not retry the lookup of a name that mkdir(2) and the like
 * will make. Their lookups get ENOENT, and retry_check_dirs asks for the second try. */
void retry_fail_lookup(struct task *task);

/* Returns the purpose for which the thread looks up a file: that of its second try, or else FOR_ANYTHING. */
enum purpose retry_look_up(struct mount *mount, pid_t tid);

/* ---- the request at the end of a walk ---- */

/* Moves the walk of the calling thread to task->walk, and sets task->path. Returns which try the request is. */
enum attempt retry_take(struct task *task);

/* True if a name of task->walk that leads to `node` has changed since its lookup. */
bool retry_is_outdated(const struct task *task, const struct inode *node);

/* Both functions call `then` if the path of a change was still current when the system call began. That takes a read
 * barrier, unless the kernel has looked up no name. If another host has changed the path, the kernel retries instead.
 *
 * retry_check_node is for a change of task->inode. It does nothing for a change through a descriptor. retry_check_dirs
 * is for a change of names in `dir`. `other` is the second node of a rename or link, or NULL. The task must keep
 * references to both. If `dir` is removed and the kernel need not retry, the task fails with ENOENT. */
void retry_check_node(struct task *task, void (*then)(struct task *task));
void retry_check_dirs(struct task *task, const struct inode *dir, const struct inode *other,
                      void (*then)(struct task *task));

/* Replies with ESTALE and ends the task, so that the kernel retries. The thread's next lookups get a kinode that suits
 * `purpose`. Returns false and does nothing if the mount could not recognize the second try. */
bool retry_ask(struct task *task, enum purpose purpose);

/* True if the kernel itself makes this OPEN of a file that is already open, and would not retry it. The kernel does so
 * for some ioctls and for fanotify listeners. The test needs ptrace access to recognize the listeners. */
bool retry_is_impossible(const struct task *task);

/* `walk` is that of a task, or NULL. */
void retry_free_walk(struct walk *walk);

/* Expects the second tries that the previous mount process has asked for. */
void retries_adopt(struct mount *mount);
void retries_free(struct mount *mount);

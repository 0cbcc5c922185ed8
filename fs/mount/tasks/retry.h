/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the system call of each thread: the names that the kernel has looked up for it (its "walk"), and whether this
 * is its second try.
 *
 * The mount answers lookups from memory, so a walk can miss a change that another host has just made. After ESTALE the
 * kernel walks the path again and repeats the request, at most once per system call. The mount uses this second try to
 * redirect a program to another file or kernel inode, and must not answer it with ESTALE.
 *
 *     kernel               mount
 *     LOOKUP dir, f   ->   answers from its cache, and notes both for this thread
 *     SETATTR         ->   waits for the newest state (path_check.h); f was replaced: ESTALE
 *     LOOKUP dir, f   ->   answers with the new file
 *     SETATTR         ->   changes it
 *
 * The kernel also spends the second try "unasked", when a lookup gives ESTALE. A rename, a removal or an open for writing
 * then waits for a barrier before it walks again, because it can get no third try. Without that barrier its path is checked.
 *
 * The kernel does not say where a system call begins. So a walk can include lookups of the thread's earlier calls, which
 * costs at most a needless retry. And a second try can end without a request. A request that may or may not be a second
 * try is "doubtful". Its path is checked like that of a first try, so the program can get ESTALE.
 *
 * The threads of a pid namespace that the mount cannot see ("unseen") share one walk, and all their requests are doubtful.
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

/* A system call as its requests and lookups show it. Both tries of one call look the same. */
struct call_shape {
    uintptr_t kind;     /* tells the kinds of requests apart; 0 if unknown */
    uint64_t name;      /* the hash of the last name that was looked up, or 0 */
    unsigned namesakes; /* directories of the path that have this name too */
};

/* The kind of OPEN and CREATE. The two tries of one open(2) can be one of each. */
#define KIND_OPEN 1u

/* The change at the end of a walk (path_check.c). */
struct walk_change {
    const struct inode *ends[2]; /* the nodes whose paths count; the second may be NULL */
    const char *names[2]; /* the names in them that the change removes or replaces, or NULL */
    void (*then)(struct task *task);
    void (*answered)(struct task *task, enum err err, const Wire__Answer *answer);
    void (*settled)(struct task *task);
    unsigned settling_calls;
    size_t settling_step;
    bool is_checked;
    bool carries_path; /* the call in flight has the path as its condition */
    uint64_t victim;   /* it also requires that it removes this directory; or 0 */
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
    struct call_shape shape;
    struct call_shape asked; /* the shape of the first try */
    unsigned repeats;        /* lookups of asked.name since then */
    bool may_be_denied;      /* the kernel may end the second try with EACCES */
    bool awaits_second_path; /* the unasked second try of a rename has not begun that path */
    bool is_doubtful;
    struct walk_change change;
    uint64_t mark;        /* mount->change_count at the last lookup */
    bool has_missed;      /* the last lookup has found no node */
    uint64_t missed_dir;  /* the directory of that lookup */
    uint64_t missed_call; /* its process_call_hash if that gate was closed (name_cache.h), or 0 */
    uint64_t
        offered; /* a moved directory that the thread has not entered yet (ops_moved.c), or 0 */
    uint64_t offered_parent; /* the nodeid in which the thread has found it */
    uint64_t offered_name;   /* the hash of its name there */
    uint64_t offered_call;   /* process_call_hash at that time */
    uint64_t aliases;        /* handover_head.aliases at that time */
    size_t count;
    struct walk_step {
        uint64_t ino;
        uint64_t mark;           /* mount->change_count at the lookup */
        uint64_t confirmed_mark; /* the same, when the replica has last confirmed the name; or 0 */
        uint64_t dir;
        uint64_t name; /* its hash; 0 if a later lookup has found something else there */
        uint32_t uid;
        bool is_symlink;
        bool is_early; /* it precedes an unasked second try */
        bool is_alias; /* the kernel has got an alias of the directory (ops_moved.c) */
    } steps[WALK_STEPS_MAX];
    struct walk_step displaced; /* the last step whose node was then found under another name */
};

/* ---- lookups ---- */

/* Returns the walk of a thread, or NULL if it has none or is unseen. */
struct walk *retry_find_walk(struct mount *mount, pid_t tid);

/* Records that a LOOKUP of `name` in `dir` has found task->inode, or no node if that is NULL. */
void retry_note_lookup(const struct task *task, const struct inode *dir, const char *name);

/* Records that the reply to that LOOKUP is an alias. */
void retry_note_alias(const struct task *task);

/* Returns the step that tells which node the kernel has found under this name, or NULL. */
const struct walk_step *retry_find_step(const struct walk *walk, uint64_t dir, const char *name);

/* True if the mount has missed changes of the step's directory, as during a reconnect. */
bool retry_is_unconfirmed(struct mount *mount, const struct walk_step *step);

/* True if another host may have taken the name of the step from its node since the lookup. */
bool retry_has_moved(struct mount *mount, const struct walk_step *step);

/* True if another host has changed the rights of the step's directory or node since the lookup. */
bool retry_has_new_rights(struct mount *mount, const struct walk_step *step);

/* Answers a LOOKUP in a directory that another host has removed. The path may lead to a new directory now, so the first
 * try gets ESTALE, and the second ENOENT. But the kernel does not retry the lookup of a name that mkdir(2) and the like
 * will make. Their lookups get ENOENT, and path_check_names asks for the second try. ESTALE can wait for a barrier. */
void retry_fail_lookup(struct task *task, const struct inode *dir, const char *name);

/* Records that the kernel has failed to move walk->offered, and that this LOOKUP in `dir` belongs to its second try. Calls
 * `then`, after the barrier if one is needed. `then` must repeat the lookup. */
void retry_note_failed_move(struct task *task, struct walk *walk, const struct inode *dir,
                            void (*then)(struct task *task));

/* True if the thread of a GETATTR holds the directory's lock, and will use no further name. At a closed gate it would wait
 * for an invalidation that waits for this lock. False if that is unknown; the wait then ends with the loan. */
bool retry_holds_lock(struct mount *mount, pid_t tid, const struct inode *dir);

/* Returns the purpose for which the thread looks up a file: that of its second try, or else FOR_ANYTHING. */
enum purpose retry_look_up(struct mount *mount, pid_t tid);

/* ---- the request at the end of a walk ---- */

/* Moves the walk of the calling thread to task->walk, and sets task->path. Returns which try the request is. An unseen
 * thread gets the shared lookups, and the cached paths to the ends of the change. Every thread gets the lent names
 * (name_cache.h) that it may have used. Only `ends` and `names` of the change count. */
enum attempt retry_take(struct task *task, uintptr_t kind, const struct walk_change *change);

/* If the task is of an unseen thread, keeps the changes that it has noticed from counting against later requests. */
void retry_drop_outdated(const struct task *task);

/* Replies with ESTALE and ends the task, so that the kernel retries. The thread's next lookups get a kinode that suits
 * `purpose`. Returns false and does nothing if memory runs out. */
bool retry_ask(struct task *task, enum purpose purpose);

/* True if the kernel itself makes this OPEN of a file that is already open, and would not retry it. The kernel does so
 * for some ioctls and for fanotify listeners. The test needs ptrace access to recognize the listeners. */
bool retry_is_impossible(const struct task *task);

/* `walk` is that of a task, or NULL. */
void retry_free_walk(struct walk *walk);

/* Expects the second tries that the previous mount process has asked for. */
void retries_adopt(struct mount *mount);
void retries_free(struct mount *mount);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the kernel's retries. After ESTALE the kernel looks up the whole path again and repeats the request, at most
 * once per system call. The mount uses this second try to redirect a program to another file or kernel inode. The mount
 * must not answer the second try with ESTALE. The two tries of one system call are matched by the id of the calling
 * thread.
 */
#pragma once

#include "fs/mount/nodes/kinode.h"
#include "fs/mount/tasks/task.h"

enum attempt {
    ATTEMPT_FIRST,
    ATTEMPT_UNKNOWN, /* possibly a retry that the kernel has started on its own */
    /* A second try that no lookup preceded. The kernel skips the lookup if the path ends in a bind mount, /proc/PID/fd
     * or a file handle. */
    ATTEMPT_SAME_PATH,
    ATTEMPT_LOOKED_UP, /* a second try after a lookup */
};

/* Replies with ESTALE and ends the task, so that the kernel retries. The thread's next lookups get a kinode that suits
 * `purpose`. Returns false and does nothing if the thread is in a pid namespace that the mount cannot see. The mount
 * could not recognize the second try in that case. */
bool retry_ask(struct task *task, enum purpose purpose);

/* True if the kernel itself makes this OPEN of a file that is already open, and would not retry it. The kernel does so
 * for some ioctls and for fanotify listeners. The test needs ptrace access to recognize the listeners. */
bool retry_is_impossible(const struct task *task);

/* Records that the kernel might retry the system call of thread `tid`, although the mount did not answer ESTALE. */
void retry_may_come(struct mount *mount, pid_t tid);

/* True if retry_may_come was called for thread `tid` a short time ago. The thread's current request might then be a
 * retry. */
bool retry_is_possible(struct mount *mount, pid_t tid);

/* Records that the thread looks up a file. If the lookup is part of a retry, returns the purpose of that retry.
 * Otherwise returns FOR_ANYTHING. */
enum purpose retry_look_up(struct mount *mount, pid_t tid);

/* Returns the age of the path of the thread's request. Call before retry_take. A second try is as current as the mount
 * was when it asked for that try. For a first try the caller must check for recent moves itself (moved.h). */
struct path_age retry_path_age(struct mount *mount, pid_t tid);

/* Returns whether the thread's request is a first or a second try, and deletes the record of the thread's retry. */
enum attempt retry_take(struct mount *mount, pid_t tid);

void retries_free(struct mount *mount);

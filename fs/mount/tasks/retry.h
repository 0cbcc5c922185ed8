/* SPDX-License-Identifier: Apache-2.0
 *
 * Tracks the kernel's retries. After ESTALE the kernel looks up the whole path again and repeats the request, once
 * per system call. The mount uses this second try to lead a program to another file or kinode, and must not answer
 * it with ESTALE again. The calling thread identifies the tries of one system call.
 */
#pragma once

#include "fs/mount/nodes/kinode.h"
#include "fs/mount/tasks/task.h"

enum attempt {
    ATTEMPT_FIRST,
    ATTEMPT_UNKNOWN, /* perhaps a second try that the kernel has begun by itself */
    ATTEMPT_SAME_PATH, /* a second try without a lookup: the path ends in a bind mount, /proc/PID/fd or a file handle */
    ATTEMPT_LOOKED_UP, /* a second try after a lookup */
};

/* Answers ESTALE and ends the task; the thread's next lookups get a kinode for `purpose`. Returns false and does
 * nothing in two cases. The mount could not recognize the second try if the thread is in a pid namespace that it cannot
 * see. The kernel does not retry when it opens the file for a fanotify listener. */
bool retry_ask(struct task *task, enum purpose purpose);

/* Records that the kernel may retry this thread's system call, although the mount did not answer ESTALE. */
void retry_may_come(struct mount *mount, pid_t tid);

/* True if the thread may be in a second try. */
bool retry_is_possible(struct mount *mount, pid_t tid);

/* Notes that the thread looks up a file. Returns the purpose of its second try, or FOR_ANYTHING outside a second
 * try. */
enum purpose retry_look_up(struct mount *mount, pid_t tid);

/* Returns which try the thread's request is, and forgets the thread's retry. */
enum attempt retry_take(struct mount *mount, pid_t tid);

void retries_free(struct mount *mount);

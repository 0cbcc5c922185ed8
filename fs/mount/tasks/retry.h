/* SPDX-License-Identifier: Apache-2.0
 *
 * Second tries of the kernel. After ESTALE it looks up the whole path again and repeats the request, once for each system
 * call. So the mount can lead a program to another file or kinode, but must not answer ESTALE to the second try. It
 * tells the tries apart by the calling thread.
 */
#ifndef QUORUMFS_RETRY_H
#define QUORUMFS_RETRY_H

#include "fs/mount/nodes/kinode.h"
#include "fs/mount/tasks/task.h"

enum attempt {
    ATTEMPT_FIRST,
    ATTEMPT_UNKNOWN, /* the kernel may have begun the second try by itself */
    ATTEMPT_SAME_PATH, /* no name was looked up: the path ends in a bind mount, /proc/PID/fd or a file handle */
    ATTEMPT_LOOKED_UP,
};

/* Answers ESTALE and ends the task; the thread's next lookups get a kinode for this purpose. False, and nothing is done:
 * the second try could not be recognized, as the thread is in a pid namespace that the mount cannot see, or there is
 * none, as the kernel opens the file for a listener of fanotify. */
bool retry_ask(struct task *task, enum purpose purpose);

/* The thread has got an answer for which the kernel itself may give ESTALE. */
void retry_may_come(struct mount *mount, pid_t tid);

/* True if the thread may be in a second try. */
bool retry_is_possible(struct mount *mount, pid_t tid);

/* The thread looks up a file. Returns the purpose of its second try, if it is in one. */
enum purpose retry_look_up(struct mount *mount, pid_t tid);

/* Returns which try the thread's request is, and forgets it. */
enum attempt retry_take(struct mount *mount, pid_t tid);

void retries_free(struct mount *mount);

#endif

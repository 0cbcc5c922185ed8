/* SPDX-License-Identifier: Apache-2.0
 *
 * A resumed task can end others, and can join its queue again. So a resume works on a queue of its own.
 */
#include "fs/mount/tasks/task_queue.h"

#include <utlist.h>

#include "fs/mount/tasks/task.h"

void task_queue_join(struct task **queue, struct task *task)
{
    task_queue_leave(task);
    task->queue = queue;
    DL_APPEND2(*queue, task, queue_previous, queue_next);
}

void task_queue_leave(struct task *task)
{
    if (task->queue != NULL) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): a head without a next one is its own previous one */
        DL_DELETE2(*task->queue, task, queue_previous, queue_next);
        task->queue = NULL;
    }
}

void task_queue_resume(struct task **queue)
{
    struct task *ready = *queue;
    *queue = NULL;
    for (struct task *task = ready; task != NULL; task = task->queue_next) {
        task->queue = &ready;
    }
    while (ready != NULL) {
        struct task *task = ready;
        task_queue_leave(task);
        if (task_is_dead(task)) {
            task_lose(task);
        } else {
            task->then(task);
        }
    }
}

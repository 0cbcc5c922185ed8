/* SPDX-License-Identifier: Apache-2.0
 *
 * Queues of tasks that wait for something on this host, such as a timer or the lease. A queue is a pointer to its first task, and
 * starts as NULL. A task is in at most one queue, and leaves it when it ends or is lost.
 */
#pragma once

struct task;

/* Appends the task, which leaves its present queue. task_queue_resume will call task->then. */
void task_queue_join(struct task **queue, struct task *task);

/* Does nothing if the task is in no queue. */
void task_queue_leave(struct task *task);

/* Lets each task that is in the queue now go on. One that has ended with its session is lost instead. */
void task_queue_resume(struct task **queue);

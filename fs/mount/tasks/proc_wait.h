/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a task ask /proc again after ANSWER_UNKNOWN. Other requests are served between the tries, because the process that /proc
 * waits for may itself wait for one.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct task;

/* task->proc_wait. Starts zeroed. */
struct proc_wait {
    uint64_t since_ms; /* loop time of the first missing answer, or 0 */
    uint64_t ask_ms;   /* loop time of the next try */
    void (*ask)(struct task *task);
    bool ends_at_signal; /* set by the caller: any signal ends the wait */
};

/* Calls `ask` after a pause, which grows with each call. Returns false, and does nothing, once the task has waited for `timeo`. */
bool proc_wait_begin(struct task *task, void (*ask)(struct task *task));

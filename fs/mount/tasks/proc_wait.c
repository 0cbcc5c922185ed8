/* SPDX-License-Identifier: Apache-2.0
 *
 * Each try can block the loop for the time limit of a helper thread (offload.h). So a pause is as long as the wait before it.
 */
#include "fs/mount/tasks/proc_wait.h"

#include <sys/param.h>

#include "fs/mount/tasks/task.h"

#define PAUSE_MS_MAX 1000u

static void ask_if_due(struct task *task)
{
    if (uv_now(task->mount->loop) < task->proc_wait.ask_ms) {
        task_pause(task, ask_if_due);
    } else {
        task->proc_wait.ask(task);
    }
}

bool proc_wait_begin(struct task *task, void (*ask)(struct task *task))
{
    struct proc_wait *wait = &task->proc_wait;
    uv_update_time(task->mount->loop);
    uint64_t now_ms = uv_now(task->mount->loop);
    if (wait->since_ms == 0) {
        wait->since_ms = now_ms;
    }
    uint64_t waited_ms = now_ms - wait->since_ms;
    if (waited_ms >= task->mount->options->timeo_ms) {
        return false;
    }
    wait->ask_ms = now_ms + MIN(waited_ms, PAUSE_MS_MAX);
    wait->ask = ask;
    task_pause(task, ask_if_due);
    return true;
}

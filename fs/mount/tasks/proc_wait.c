/* SPDX-License-Identifier: Apache-2.0
 *
 * Each try can block the loop for the time limit of a helper thread (offload.h). So a task's pause is as long as its wait
 * so far, and the tries of all tasks take at most half of the loop's time.
 */
#include "fs/mount/tasks/proc_wait.h"

#include <sys/param.h>

#include "fs/mount/tasks/task.h"

#define PAUSE_MS_MAX 1000u

static void ask_if_due(struct task *task)
{
    struct mount *mount = task->mount;
    if (task->proc_wait.ends_at_signal && task->signalled_ms != 0) {
        task_fail(task, ERR_CANCELED);
        return;
    }
    uint64_t begin_ms = uv_now(mount->loop);
    if (begin_ms < MAX(task->proc_wait.ask_ms, mount->tasks->proc_ask_ms)) {
        task_pause(task, ask_if_due);
        return;
    }
    task->proc_wait.ask(task); /* The task may end here. */
    uv_update_time(mount->loop);
    uint64_t end_ms = uv_now(mount->loop);
    mount->tasks->proc_ask_ms = end_ms + (end_ms - begin_ms);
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

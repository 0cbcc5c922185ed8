/* SPDX-License-Identifier: Apache-2.0
 *
 * See shutdown.h. No job gets SIGKILL, because it may be a database that is saving its data.
 */
#include "fs/mount/locks/shutdown.h"

#include <signal.h>
#include <unistd.h>

#include "common/base/logging.h"
#include "common/host/systemd.h"
#include "fs/mount/locks/job.h"
#include "fs/mount/locks/lifetime.h"
#include "fs/mount/locks/release.h"

#define WAIT_MS 20000u /* with the unmount, less than TimeoutStopSec of quorumfs@.service */

static size_t count_jobs(const struct shutdown *shutdown)
{
    return shutdown->jobs.len / sizeof(pid_t);
}

static pid_t job_at(const struct shutdown *shutdown, size_t i)
{
    return ((const pid_t *)(const void *)shutdown->jobs.data)[i];
}

static void add_job(void *arg, pid_t job)
{
    struct shutdown *shutdown = arg;

    /* 0 is a job that the mount cannot see, and kill(2) takes the group 1 for all processes. */
    if (job <= 1 || job == getpgrp()) {
        return;
    }
    for (size_t i = 0; i < count_jobs(shutdown); i++) {
        if (job_at(shutdown, i) == job) {
            return;
        }
    }
    (void)buffer_append(&shutdown->jobs, &job, sizeof job);
}

void shutdown_begin(struct shutdown *shutdown, struct mount *mount)
{
    lifetime_visit_jobs(mount, add_job, shutdown);
    for (const struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        for (const struct release *lock = handle->locks; lock != NULL; lock = lock->next) {
            add_job(shutdown, lock->job);
        }
    }
    if (count_jobs(shutdown) == 0 || !systemd_is_stopping()) {
        buffer_clear(&shutdown->jobs);
        return;
    }
    for (size_t i = 0; i < count_jobs(shutdown); i++) {
        log_info("life", "job_stopped", "job=%d", job_at(shutdown, i));
        (void)killpg(job_at(shutdown, i), SIGTERM);
    }
    shutdown->until_ms = uv_now(mount->loop) + WAIT_MS;
}

bool shutdown_waits(struct shutdown *shutdown, uint64_t now_ms)
{
    for (; count_jobs(shutdown) != 0; buffer_consume(&shutdown->jobs, sizeof(pid_t))) {
        pid_t member = 0;
        if (job_find_member(job_at(shutdown, 0), &member) == JOB_ENDED) {
            continue;
        }
        if (now_ms < shutdown->until_ms) {
            return true;
        }
        log_warn("life", "job_outlives_lock", "job=%d", job_at(shutdown, 0));
    }
    buffer_done(&shutdown->jobs);
    return false;
}

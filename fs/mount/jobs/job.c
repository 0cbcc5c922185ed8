/* SPDX-License-Identifier: Apache-2.0
 *
 * Searches for the processes of a group. The kernel tells whether a group is empty, but it counts zombies, which the
 * first process of a container may never collect. Only the names in /proc are read, so the search cannot block.
 */
#include "fs/mount/jobs/job.h"

#include <dirent.h>
#include <errno.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/plant.h"
#include "common/host/proc.h"
#include "fs/mount/base/process.h"

/* Bounds the walk to the eldest member. Any member will do, so this only saves searches. */
#define ANCESTORS_MAX 8u

bool job_has_leader(pid_t group)
{
    return getpgid(group) == group && !process_has_ended(group);
}

/* kill(2) would not do, because it takes group 1 for all processes. */
bool job_is_empty(pid_t group)
{
    errno = 0;
    return getpriority(PRIO_PGRP, (id_t)group) == -1 && errno == ESRCH;
}

static enum job_state search(DIR *proc, pid_t group, pid_t *out_member)
{
    bool has_zombie = false;
    bool shows_all = false; /* With hidepid, /proc lacks process 1 and those of other users. */
    for (pid_t pid = 0; (pid = proc_next_id(proc)) != 0;) {
        shows_all = shows_all || pid == 1;
        if (getpgid(pid) != group) {
            continue;
        }
        if (!process_has_ended(pid)) {
            *out_member = pid;
            return JOB_RUNS;
        }
        has_zombie = true;
    }
    return has_zombie && shows_all ? JOB_ZOMBIES : JOB_RUNS;
}

enum job_state job_find_member(pid_t group, pid_t *out_member)
{
    *out_member = 0;
    if (job_has_leader(group)) {
        *out_member = group;
        return JOB_RUNS;
    }
    enum job_state state = JOB_RUNS;
    DIR *proc = !job_is_empty(group) && proc_is_ours() ? opendir("/proc") : NULL;
    if (proc != NULL) {
        state = search(proc, group, out_member);
        (void)closedir(proc);
    }
    return job_is_empty(group) ? JOB_ENDED : state;
}

pid_t job_eldest(pid_t group, pid_t tid)
{
    if (job_has_leader(group)) {
        return group;
    }
    struct process_family family;
    enum answer answer = process_other_family(tid, &family);
    for (unsigned i = 0;
         i < ANCESTORS_MAX && answer == ANSWER_YES && process_group_of(family.parent) == group;
         i++) {
        answer = process_other_family(family.parent, &family);
    }
    return family.tgid;
}

static uint64_t tick_ms(void)
{
    return 1000u / (uint64_t)sysconf(_SC_CLK_TCK);
}

bool job_has_started_after(pid_t pid, uint64_t ms)
{
    uint64_t ticks = 0;
    /* Start times count in ticks, so /proc need not be read within the same tick. */
    if (clock_boottime_ms() < ms + tick_ms()) {
        return false;
    }
    switch (process_started(pid, &ticks)) {
    case ANSWER_YES:
        return ticks * tick_ms() > ms;
    case ANSWER_NO:
    case ANSWER_HIDDEN:
    case ANSWER_UNKNOWN:
        break;
    }
    return false;
}

/* One answer tells both that the leader lives and how old it is, since it can end between two. */
bool job_has_leader_since(pid_t group, uint64_t ms)
{
    uint64_t ticks = 0;
    switch (process_started(group, &ticks)) {
    case ANSWER_YES:
        return ticks * tick_ms() <= ms;
    case ANSWER_NO:
        return PLANT(ENDED_LEADER_SETTLES, true, false);
    case ANSWER_HIDDEN:
    case ANSWER_UNKNOWN:
        break;
    }
    return job_has_leader(group);
}

enum answer job_has_followed(pid_t pid, pid_t group, uint64_t ms)
{
    uint64_t ticks = 0;
    enum answer answer = process_started(pid, &ticks);
    if (answer != ANSWER_YES) {
        return answer;
    }
    uint64_t started_ms = ticks * tick_ms();
    return answer_of(started_ms > ms || (started_ms + tick_ms() > ms && pid > group));
}

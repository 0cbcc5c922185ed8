/* SPDX-License-Identifier: Apache-2.0
 *
 * Pauses and signals the jobs of a job table, when stop_plan.h says so. Runs in the supervisor.
 *
 * If the supervisor dies or freezes, the kernel kills the jobs (job_groups.h). It misses process 1 of a container, the
 * processes that began in the supervisor's last 0.5 s or later, and a job outside a lock directory that got its lock in
 * the last 0.1 s. A frozen supervisor notices no release, so the kernel can kill a job that has released its lock.
 * A process that hangs in execve(2) delays a pause, and its job is killed if that lasts until the time of SIGKILL.
 *
 * While a job is being stopped, its unlock gives EIO, and the removal of its lock or of its locked file gives EBUSY.
 */
#pragma once

#include "fs/mount/jobs/job_pauses.h"
#include "fs/mount/jobs/job_search.h"
#include "fs/mount/jobs/job_table.h"

/* What the supervisor knows of a slot. */
struct known_slot {
    struct job_group *group; /* NULL unless the slot was TAKEN or STOPPING at the last look */
    uint32_t serial;
    bool is_strict;
    struct job_file file;
    uint64_t heirs_ms; /* of the last search for its heirs, or 0 */
    bool is_unsure;    /* the last search could not tell whether the job has a worker */
};

/* Starts zeroed, apart from `table`. It is too large for a stack. */
struct stopper {
    struct job_table *table;
    struct job_groups groups;
    struct job_search search;
    struct job_pauses pauses;
    uint64_t search_due_ms;
    uint64_t read_ms;        /* the time that was taken before the slots were last read */
    uint64_t lease_until_ms; /* as of that read */
    bool
        may_have_heirs; /* the last search may have missed one, so no family is known to have ended */
    bool has_lost_server;
    bool is_watched; /* a living job depends on the watchdog */
    uint32_t count;  /* no later slot has a group */
    struct known_slot known[JOB_SLOTS_MAX];
};

/* Reads the table and sends the signals that are due. Returns the milliseconds until the next call, at most `wait_ms_max`.
 * Also call it when table->wake_fd is readable. If the call stays out while a job is strict, the watchdog kills the
 * job. */
int stopper_step(struct stopper *stopper, int wait_ms_max);

/* Call when the serving process has ended. Kills the strict jobs, waits briefly for their end, and logs the
 * locks that are lost. No step may follow. */
void stopper_end(struct stopper *stopper);

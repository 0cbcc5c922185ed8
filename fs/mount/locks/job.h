/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a process group (a "job") still runs. Linux reports the end of a process, but not that of a group.
 */
#pragma once

#include <sys/types.h>

enum job_state {
    JOB_RUNS, /* also if /proc does not show its processes */
    JOB_ZOMBIES, /* the search has found only zombies; it can miss a process that was forked meanwhile */
    JOB_ENDED,
};

/* Sets *out_member to a running process of the group, or to 0 if none was found. */
enum job_state job_find_member(pid_t group, pid_t *out_member);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether a process group (a "job") still runs. Linux reports the end of a process, but not that of a group.
 */
#pragma once

#include <sys/types.h>

#include "fs/mount/base/process.h"

#define JOB_TEXT_BYTES 320u /* of the description of a lock for the log */

enum job_state {
    JOB_RUNS, /* also if /proc does not show its processes */
    JOB_ZOMBIES, /* the search has found only zombies; it can miss a process that was forked meanwhile */
    JOB_ENDED, /* the group has no process left */
};

/* The ids with which a job has asked for its lock. */
struct job_user {
    uid_t uid;
    gid_t gid;
};

/* In place of the id of a worker's group: the supervisor must search before it knows one. */
#define JOB_WORKER_UNKNOWN (-1)

/* True if the leader of the group runs, and is still in it. */
bool job_has_leader(pid_t group);

/* True if the group has no process left, not even a zombie. */
bool job_is_empty(pid_t group);

/* Sets *out_member to a running process of the group, or to 0 if none was found. */
enum job_state job_find_member(pid_t group, pid_t *out_member);

/* Returns the member that is likely to live longest in the group of thread `tid`: the leader, or else the
 * thread's oldest ancestor in the group. This needs no search. Returns 0 if /proc does not tell. */
pid_t job_eldest(pid_t group, pid_t tid);

/* True if the process `pid` has certainly started after `ms` (CLOCK_BOOTTIME). It is then not the process that had this
 * pid at that time. */
bool job_has_started_after(pid_t pid, uint64_t ms);

/* True if the leader of the session `group` lives, and has started by `ms`. One whose start cannot be read counts as old. */
bool job_has_leader_since(pid_t group, uint64_t ms);

/* Tells whether `pid` has started after the process group `group` did something at `ms`. Within one tick of the start
 * times, the order of their numbers decides. */
enum answer job_has_followed(pid_t pid, pid_t group, uint64_t ms);

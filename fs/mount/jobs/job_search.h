/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which process groups are the workers of a strict job (docs/reference/locks.md, "The job of a mkdir lock"). Runs in the supervisor.
 *
 *     script                      the first group, which holds the lock
 *       |- timeout - work         a worker, also after the script has died
 *       `- su ==== sh - work      a worker in a session of its own
 *     init ======= server         a daemon: it leads a session, and its parent has exited
 *
 * A group becomes a worker while the parent of one of its processes is in the job. Linux forgets a parent that has exited.
 * A group that was orphaned between two searches is therefore recognized by its session:
 *
 * - If the job has created the session, all groups in it descend from the job.
 * - If the job shares the session, as at a prompt, only an orphan counts that appears when a group of the job has just lost
 *   its leader or its last process.
 *
 * A worker stays one until it ends or turns out to be a daemon.
 *
 * An "early orphan" has lost its parent within 0.6 s after its start, plus any stall of the supervisor. The search
 * misses one in another session. It also misses one that appears while the job goes on, if the job does not lead its
 * session; and any if the job shares its session with process 1 of a container.
 *
 * It takes too much if a server forks twice to detach, and its first child lives for more than 0.1 s or is held up in
 * execve(2). So it does if another job of the same session leaves an orphan within a second of the end of this job's
 * leader.
 */
#pragma once

#include "fs/mount/jobs/census.h"
#include "fs/mount/jobs/job_groups.h"

/* Starts zeroed. */
struct job_search {
    uint64_t serial; /* counts the searches */
    struct census census;
    struct census previous;
    bool is_whole; /* the last search has seen all processes that it needed */
};

/* Updates the links between the groups, also of families (job_family.h), notes which groups are spent, and prunes them. Returns true if a job may have
 * gained a group. */
bool job_search_run(struct job_search *search, struct job_groups *groups);

/* Returns the id of a running group at or below `top`, as of the last search. Returns 0 if the job has ended, and
 * JOB_WORKER_UNKNOWN if only another search can tell. */
pid_t job_search_worker(const struct job_groups *groups, const struct job_group *top);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the processes of all pausing jobs paused, with the rounds of common/host/pause.h. Runs in the supervisor.
 *
 * All jobs share one tracer, because a process can have only one, and may be in two jobs. Each search of the stopper is a round:
 * job_pauses_collect before it, job_pauses_judge after it, and job_pauses_ask once the plans have decided.
 */
#pragma once

#include "common/host/pause.h"
#include "fs/mount/jobs/job_search.h"

/* Starts zeroed. */
struct job_pauses {
    struct pause pause;
    size_t group_count; /* of the pausing jobs at the last round */
};

void job_pauses_collect(struct job_pauses *pauses);

/* Sets the field `pause` of the groups of each pausing job. */
void job_pauses_judge(const struct job_pauses *pauses, struct job_groups *groups,
                      const struct job_search *search);

/* Begins a round, unless the last one is unanswered. The processes of jobs that are no longer pausing go on then. */
void job_pauses_ask(struct job_pauses *pauses, struct job_groups *groups,
                    const struct job_search *search);

/* True if a pause has begun or ended since the last round. */
bool job_pauses_are_outdated(const struct job_pauses *pauses, struct job_groups *groups);

/* Kills the processes that are still paused. */
void job_pauses_done(struct job_pauses *pauses);

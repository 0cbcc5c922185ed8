/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the orphans of a family (job_family.h) by their descriptors. Runs in the supervisor.
 *
 * In `flock L sh -c 'work &'`, all ancestors of `work` exit within a millisecond, and Linux forgets them. But `work` has the
 * locked open file, and so keeps the lock. It is an "heir".
 *
 * /proc shows which file a descriptor is of, but not which open(2) has made it. So an heir is a process that has the file open,
 * has started after the family opened it, has lost its parent, and neither is nor descends from a living opener of that file.
 * The last condition spares a second `flock L` that waits. Since none of this is a proof, an heir must also have the locker's user,
 * unless that is root.
 */
#pragma once

#include "fs/mount/jobs/census.h"
#include "fs/mount/jobs/job_groups.h"

struct orphan {
    pid_t pid;
    uint64_t started_by_ms; /* no earlier than its start (CLOCK_BOOTTIME) */
};

/* Serves one search. Set the first two fields, and zero the rest. */
struct heirs {
    const struct census *census;
    int handover_fd;
    bool has_orphans;
    bool is_unsure;               /* /proc has not answered */
    ARRAY(struct orphan) orphans; /* the processes that may have lost their parent */
};

/* Makes the heirs of `file` members below `root`. Returns true if there was a new one. */
bool heirs_adopt(struct heirs *heirs, struct job_groups *groups, struct job_group *root,
                 const struct job_file *file);

/* Call after the last heirs_adopt. True if /proc has not answered, or if a process has been orphaned since the census. */
bool heirs_may_be_missing(const struct heirs *heirs);

void heirs_done(struct heirs *heirs);

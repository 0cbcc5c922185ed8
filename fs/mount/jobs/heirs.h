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
 *
 * So an early orphan (job_search.h) is missed if it is in no session that the family has created, and has closed the
 * descriptor or has another user. And a stranger is taken for an heir if it has started after the family's open, and
 * has the file open through a process or thread that has exited.
 */
#pragma once

#include "fs/mount/jobs/census.h"
#include "fs/mount/jobs/job_groups.h"

/* A family whose heirs are sought. */
struct estate {
    struct job_group *root;
    struct job_file file;
};

NAMED_ARRAY(estates, struct estate);

struct heirs_result {
    bool has_gained;
    bool
        may_be_missing; /* /proc has not answered, or a process may have been orphaned since the census */
};

/* Makes the heirs of each estate members below its root. All files must be on one device, and `handover_fd` is as in the job
 * table. Each process of the census is examined once, however many estates and open files there are. */
struct heirs_result heirs_adopt(const struct estates *estates, const struct census *census,
                                int handover_fd, struct job_groups *groups);

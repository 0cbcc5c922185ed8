/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the processes of the job of an flock or fcntl lock (docs/reference/locks.md, "Which locks make a job"). Such a job is a
 * "family": its root, which has opened the locked file, and the root's descendants. Runs in the supervisor.
 *
 *     master                  no member, although all share its process group
 *       |- helper             no member
 *       `- delivery           the root
 *            `- filter        a member, also after its parent has exited
 *
 * A process becomes a member only on proof, so that no ancestor or sibling gets a signal:
 *
 * - it is the child of a member; or
 * - it is in a session that a member has created; or
 * - it has inherited the locked open file (heirs.h).
 *
 * A member stays one until it ends, even if it becomes a daemon.
 */
#pragma once

#include "fs/mount/jobs/census.h"
#include "fs/mount/jobs/job_groups.h"

/* Adds the members of the first two kinds to all families. Returns true if one has gained a process. */
bool job_family_search(const struct census *census, struct job_groups *groups);

/* Adds the descendants of a root that has just got a lock. Does not look at other families. */
void job_family_begin(struct job_groups *groups, struct job_group *root);

/* Makes the process a member below `parent`, unless it has ended or is below another already. Returns true if it has become one. */
bool job_family_adopt(struct job_groups *groups, struct job_group *parent, pid_t pid);

/* Returns the living member that was found first, which is the root unless that is spared. Returns 0 if there is none. */
pid_t job_family_eldest(const struct job_groups *groups, const struct job_group *top);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Follows the lists of children in /proc, which cannot block.
 */
#include "fs/mount/jobs/job_family.h"

#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/plant.h"

struct visit {
    struct job_groups *groups;
    struct job_group *parent;
    bool has_gained;
};

bool job_family_adopt(struct job_groups *groups, struct job_group *parent, pid_t pid)
{
    const struct job_group *known = job_groups_find(groups, JOB_KEY_OF_PROCESS(pid));
    if ((known != NULL && known->parent != NULL) || process_has_ended(pid)) {
        return false;
    }
    return job_group_attach(job_groups_add_process(groups, pid, clock_boottime_ms()), parent);
}

/* Always returns false, so that all children are visited. */
static bool adopt_child(void *arg, pid_t child)
{
    struct visit *visit = arg;
    visit->has_gained |= job_family_adopt(visit->groups, visit->parent, child);
    return false;
}

static bool adopt_children(struct job_groups *groups, struct job_group *parent)
{
    struct visit visit = {.groups = groups, .parent = parent};
    (void)process_find_child(parent->id, adopt_child, &visit);
    return visit.has_gained;
}

/* The mount's own session is left out, because the mount must not stop itself. */
static bool adopt_session(const struct census *census, struct job_groups *groups,
                          struct job_group *leader)
{
    const struct census_part members = census_session(census, leader->id);
    bool has_gained = false;
    if (leader->id == getsid(0)) {
        return false;
    }
    for (size_t i = 0; i < members.count; i++) {
        has_gained |= job_family_adopt(groups, leader, members.rows[i].pid);
    }
    return has_gained;
}

static bool search_member(const struct census *census, struct job_groups *groups,
                          struct job_group *member)
{
    bool has_gained = false;
    if (!member->is_process || !job_group_is_strict(member)) {
        return false;
    }
    if (member->life < GROUP_ENDED &&
        PLANT(PAUSE_MISSES_NEW_PROCESS, member->plan.phase == STOP_RUNS, true)) {
        has_gained |= adopt_children(groups, member);
    }
    if (member->life < GROUP_ENDED && getsid(member->id) == member->id) {
        member->session = member->id;
    }
    if (member->session == member->id) {
        has_gained |= adopt_session(census, groups, member);
    }
    return has_gained;
}

/* New members join the end of the list, so one pass follows all generations. */
bool job_family_search(const struct census *census, struct job_groups *groups)
{
    bool has_gained = false;
    for (struct job_group *member = groups->first; member != NULL; member = member->next) {
        has_gained |= search_member(census, groups, member);
    }
    return has_gained;
}

void job_family_begin(struct job_groups *groups, struct job_group *root)
{
    const struct census none = {0};
    const struct job_group *last = groups->first->previous;
    (void)search_member(&none, groups, root);
    for (struct job_group *member = last->next; member != NULL; member = member->next) {
        (void)search_member(&none, groups, member);
    }
}

pid_t job_family_eldest(const struct job_groups *groups, const struct job_group *top)
{
    if (top->life < GROUP_ENDED && !job_group_is_spared(top)) {
        return top->id;
    }
    for (const struct job_group *member = groups->first; member != NULL; member = member->next) {
        if (member != top && member->life < GROUP_ENDED && job_group_is_at_or_below(member, top)) {
            return member->id;
        }
    }
    return 0;
}

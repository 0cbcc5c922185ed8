/* SPDX-License-Identifier: Apache-2.0
 *
 * A search reads the names in /proc and the files `children` itself, and all else through a helper thread. So it cannot
 * block on a frozen mount (process.c).
 *
 * Invariant: a group is spent only if it had ended before a whole census began. Its last process may have moved to a new
 * group, and only such a census is sure to show that group.
 */
#include "fs/mount/jobs/job_search.h"

#include <sys/param.h>
#include <unistd.h>

#include <utlist.h>

#include "common/base/clock.h"
#include "common/base/plant.h"
#include "fs/mount/base/process.h"
#include "fs/mount/jobs/job_family.h"

/* A pass usually finds all groups that begin during the search, and the next one their children. */
#define PASSES_MAX 8u
/* A daemon that forks twice leads its session only for a moment. A leader of this age is no such step. */
#define SETTLED_MS 100u
/* A signal to a whole job can end a parent just before its child. So a leader must outlive its parent for this long to
 * count as a daemon. */
#define DAEMON_MS 50u
/* A wrapper ends a moment after its script, so an orphan of this age is new even if the last search has seen it. */
#define YOUNG_MS 600u

/* ---- children ---- */

/* One pass over the children of the jobs' processes. */
struct pass {
    const struct job_search *search;
    struct job_groups *groups;
    struct job_group *parent;
    pid_t pid; /* the process of `parent` whose children are visited */
    bool has_gained;
};

/* Tells whether the group of `child` has begun below the process `parent`. It may instead be the group that the parent has
 * left, as after `logger & exec timeout 1h SCRIPT`. */
static enum answer has_begun_below(const struct census *census, pid_t parent,
                                   struct census_row child)
{
    if (child.group == child.pid) {
        return ANSWER_YES;
    }
    if (!process_has_ended(child.group)) {
        return ANSWER_NO; /* The leader decides. */
    }
    const struct census_part members = census_group(census, child.session, child.group);
    uint64_t started = 0;
    enum answer answer = process_started(parent, &started);
    for (size_t i = 0; i < members.count && answer == ANSWER_YES; i++) {
        uint64_t member_started = 0;
        switch (process_started(members.rows[i].pid, &member_started)) {
        case ANSWER_YES:
            answer = answer_of(member_started >= started);
            break;
        case ANSWER_NO:
        case ANSWER_HIDDEN:
        case ANSWER_UNKNOWN:
            break; /* Only a member that is known to be older keeps the group out of the job. */
        }
    }
    return answer;
}

/* Always returns false, so that all children are visited. */
static bool link_child(void *arg, pid_t child)
{
    struct pass *pass = arg;
    uint64_t now_ms = clock_boottime_ms();
    struct census_row row = {.group = getpgid(child), .pid = child};
    struct job_group *group = job_groups_find(pass->groups, row.group);
    if (group != NULL && group->parent == pass->parent) {
        group->link_serial = pass->search->serial;
        return false;
    }
    if (row.group <= 0 || row.group == pass->parent->id) {
        return false;
    }
    /* A group with a wrong session would seem to have no members, so its own workers would never be found. */
    row.session = getsid(child);
    if (getpgid(child) != row.group) {
        return false;
    }
    switch (has_begun_below(&pass->search->census, pass->pid, row)) {
    case ANSWER_NO:
    case ANSWER_HIDDEN:
    case ANSWER_UNKNOWN:
        return false; /* The parent keeps the lock, and the next search asks again. */
    case ANSWER_YES:
        break;
    }
    group = job_groups_add(pass->groups, row.group, row.session, now_ms);
    if (group != NULL && group->link_serial != pass->search->serial &&
        job_group_attach(group, pass->parent)) {
        group->link_serial = pass->search->serial;
        pass->has_gained = true;
    }
    return false;
}

/* A list that could not be read must not make a worker look like a daemon without a parent. */
static void keep_links(const struct pass *pass)
{
    for (struct job_group *group = pass->groups->first; group != NULL; group = group->next) {
        if (group->parent == pass->parent) {
            group->link_serial = pass->search->serial;
        }
    }
}

static bool link_children(const struct job_search *search, struct job_groups *groups,
                          struct job_group *parent, pid_t pid)
{
    struct pass pass = {.search = search, .groups = groups, .parent = parent, .pid = pid};
    switch (process_find_child(pid, link_child, &pass)) {
    case ANSWER_UNKNOWN:
        keep_links(&pass);
        break;
    case ANSWER_YES:
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        break;
    }
    return pass.has_gained;
}

/* New groups join the end of the list, so one call follows all generations. */
static bool link_descendants(const struct job_search *search, struct job_groups *groups)
{
    bool has_gained = false;
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        if (group->is_process || group->life >= GROUP_ENDED || !job_group_is_strict(group)) {
            continue;
        }
        const struct census_part members = census_group(&search->census, group->session, group->id);
        for (size_t i = 0; i < members.count; i++) {
            if (process_group_of(members.rows[i].pid) == group->id) {
                has_gained |= link_children(search, groups, group, members.rows[i].pid);
            }
        }
    }
    return has_gained;
}

/* ---- orphans ---- */

/* These two count a process as a worker if the answer is unknown, so that the lock stays. */
static bool has_parent_in_session(const struct census_row *row)
{
    struct process_family family;
    switch (process_other_family(row->pid, &family)) {
    case ANSWER_YES:
        return family.parent != 0 && getsid(family.parent) == row->session &&
               getpgid(family.parent) != row->group;
    case ANSWER_NO:
    case ANSWER_HIDDEN:
    case ANSWER_UNKNOWN:
        break;
    }
    return false;
}

static bool may_have_followed(pid_t pid, pid_t group, uint64_t ms)
{
    switch (job_has_followed(pid, group, ms)) {
    case ANSWER_YES:
        return true;
    case ANSWER_UNKNOWN:
        return PLANT(UNKNOWN_START_IS_OLD, false, true);
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        break;
    }
    return false;
}

/* True if the group has appeared just now, after `job` got its lock, and no member has a parent in another group of the
 * session. That parent may be process 1: an orphan that it has adopted looks like the next command of its script. */
static bool is_new_orphan(const struct job_search *search, struct census_part members,
                          const struct job_group *job)
{
    bool was_seen =
        census_group(&search->previous, members.rows[0].session, members.rows[0].group).count > 0;
    uint64_t since_ms = MAX(
        job->since_ms, was_seen ? clock_boottime_ms() - PLANT(SEEN_ORPHAN_IS_OLD, 0, YOUNG_MS) : 0);
    for (size_t i = 0; i < members.count; i++) {
        const struct census_row *row = &members.rows[i];
        if ((has_parent_in_session(row) || !may_have_followed(row->pid, job->id, since_ms)) &&
            !process_has_ended(row->pid)) {
            return false;
        }
    }
    return true;
}

static bool are_zombies(struct census_part members)
{
    size_t i = 0;
    while (i < members.count && process_has_ended(members.rows[i].pid)) {
        i++;
    }
    return i == members.count;
}

static enum group_loss loss_of(const struct job_group *group)
{
    if (group->life >= GROUP_ENDED || job_is_empty(group->id)) {
        return LOSS_ALL;
    }
    return job_has_leader(group->id) ? LOSS_NONE : LOSS_LEADER;
}

/* The loss may have come after the census, so it also counts for the next search. */
static bool has_fresh_loss(const struct job_search *search, struct job_group *group)
{
    enum group_loss loss = loss_of(group);
    if (loss != group->loss) {
        group->loss = loss;
        group->loss_serial = search->serial;
    }
    return loss != LOSS_NONE && search->serial - group->loss_serial <= 1;
}

/* The number of an empty session can be used again. */
static void forget_ended_session(const struct census *census, struct job_group *group)
{
    if (group->id == group->session && group->life >= GROUP_ENDED &&
        (census_session(census, group->id).count == 0 || job_has_leader(group->id))) {
        group->session = 0;
    }
}

/* Returns true if another census is needed: the job has gained the group, or its last process has left it since this one. */
static bool adopt_group(struct job_groups *groups, struct job_group *parent,
                        struct census_part members)
{
    pid_t id = members.rows[0].group;
    pid_t member = 0;
    /* A group of zombies would be found again in each search. But they may have forked since the census. */
    bool runs = !are_zombies(members) || (job_find_member(id, &member) == JOB_RUNS && member != 0);
    struct job_group *group =
        runs ? job_groups_add(groups, id, parent->session, clock_boottime_ms()) : NULL;
    return job_group_attach(group, parent) || job_is_empty(id);
}

/* Makes groups of the session of `parent` its workers: all that belong to no job, or only the new orphans. */
static bool adopt(const struct job_search *search, struct job_groups *groups,
                  struct job_group *parent, bool takes_all)
{
    const struct census_part session = census_session(&search->census, parent->session);
    struct census_part members = {0};
    bool has_gained = false;
    for (size_t i = 0; i < session.count; i += members.count) {
        pid_t id = session.rows[i].group;
        const struct job_group *known = job_groups_find(groups, id);
        members = census_group(&search->census, parent->session, id);
        bool is_wanted =
            takes_all
                ? known == NULL || known->parent == NULL
                : known == NULL && PLANT(ANY_GROUP_IS_ORPHAN, true,
                                         is_new_orphan(search, members, job_group_top(parent)));
        if (is_wanted && id != parent->id) {
            has_gained |= adopt_group(groups, parent, members);
        }
    }
    return has_gained;
}

/* Begins with groups that have just lost their leader: the orphan may belong to a nested job. */
static bool adopt_orphans(const struct job_search *search, struct job_groups *groups)
{
    struct job_group *group = NULL;
    bool has_gained = false;
    DL_FOREACH2(groups->first, group, next)
    {
        forget_ended_session(&search->census, group);
        if (!group->is_process && group->session > 0 && job_group_is_strict(group) &&
            has_fresh_loss(search, group)) {
            has_gained |= adopt(search, groups, group, false /* takes_all */);
        }
    }
    DL_FOREACH2(groups->first, group, next)
    {
        if (!group->is_process && group->id == group->session && job_group_is_strict(group)) {
            has_gained |= adopt(search, groups, group, true /* takes_all */);
        }
    }
    return has_gained;
}

/* ---- daemons ---- */

/* Handles a worker that leads a session. Returns true if it is a daemon. */
static bool is_daemon(const struct job_search *search, struct job_group *group, uint64_t now_ms)
{
    if (group->link_serial == search->serial) {
        if (group->leader == LEADER_YOUNG && job_has_leader_since(group->id, now_ms - SETTLED_MS)) {
            group->leader = LEADER_SETTLED;
        }
        group->alone_ms = 0;
        return false;
    }
    if (group->life >= GROUP_ENDED || !job_has_leader(group->id)) {
        group->alone_ms = 0;
        return PLANT(NO_LEADER_SETTLES, true, group->leader == LEADER_YOUNG);
    }
    group->alone_ms = group->alone_ms != 0 ? group->alone_ms : now_ms;
    if (now_ms < group->alone_ms + DAEMON_MS) {
        return false;
    }
    /* The signal that has ended its parent may still wait for the leader to get the CPU. */
    switch (process_is_dying(group->id)) {
    case ANSWER_YES:
    case ANSWER_UNKNOWN:
        return PLANT(DYING_LEADER_IS_DAEMON, true, false);
    case ANSWER_NO:
    case ANSWER_HIDDEN:
        break;
    }
    return job_has_leader(group->id); /* It may have died just before the question. */
}

/* The signals end parents, so a job that is being stopped keeps its groups. */
static void release_daemons(const struct job_search *search, struct job_groups *groups)
{
    uint64_t now_ms = clock_boottime_ms();
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        if (!group->is_process && group->parent != NULL && group->id == group->session &&
            !job_group_is_stopping(group) && is_daemon(search, group, now_ms)) {
            group->parent = NULL;
            group->alone_ms = 0;
        }
    }
}

/* ---- the search ---- */

/* Returns true if there is a strict job. */
static bool note_ends(const struct job_search *search, struct job_groups *groups)
{
    bool has_strict = false;
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        bool is_strict = job_group_is_strict(group);
        bool is_stopping = job_group_is_stopping(group);
        has_strict = has_strict || is_strict;
        if (group->parent != NULL && is_stopping) {
            group->link_serial = search->serial + 1; /* The search that follows must not move it. */
        }
        if ((is_strict || is_stopping) && job_group_has_ended(groups, group)) {
            group->life = GROUP_SPENT;
        }
    }
    return has_strict;
}

bool job_search_run(struct job_search *search, struct job_groups *groups)
{
    if (!note_ends(search, groups)) {
        search->is_whole = true;
        return false;
    }
    const struct census unused = search->previous;
    search->previous = search->census;
    search->census = unused;
    search->serial++;
    unsigned gains = 0;
    bool is_whole = census_take(&search->census);
    while (is_whole && gains < PASSES_MAX &&
           (link_descendants(search, groups) || adopt_orphans(search, groups))) {
        gains++;
        is_whole = census_take(&search->census);
    }
    search->is_whole = is_whole;
    bool has_new_process = job_family_search(&search->census, groups);
    if (is_whole) {
        release_daemons(search, groups);
    }
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        if (group->life == GROUP_SPENT && !is_whole) {
            group->life = GROUP_ENDED;
        }
    }
    job_groups_prune(groups);
    return gains > 0 || has_new_process;
}

/* True if the group or one between it and `top` may be a daemon. */
static bool may_be_daemon(const struct job_group *group, const struct job_group *top)
{
    while (group != top && group->alone_ms == 0) {
        group = group->parent;
    }
    return group != top;
}

pid_t job_search_worker(const struct job_groups *groups, const struct job_group *top)
{
    pid_t found = 0;
    for (const struct job_group *group = groups->first; group != NULL; group = group->next) {
        if (group->life == GROUP_SPENT || !job_group_is_at_or_below(group, top)) {
            continue;
        }
        if (group->life == GROUP_RUNS && !may_be_daemon(group, top)) {
            return group->id;
        }
        found = JOB_WORKER_UNKNOWN;
    }
    return found;
}

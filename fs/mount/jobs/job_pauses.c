/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the members of a process group from the census, and those of a family from its groups.
 */
#include "fs/mount/jobs/job_pauses.h"

#include <sys/param.h>

static bool is_pausing(struct job_group *group)
{
    return stop_plan_is_pausing(&job_group_top(group)->plan);
}

static size_t count_pausing(struct job_groups *groups)
{
    size_t count = 0;
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        count += is_pausing(group) ? 1 : 0;
    }
    return count;
}

/* Calls `visit` for each process of each pausing job. */
static void visit_processes(struct job_groups *groups, const struct census *census,
                            void (*visit)(void *arg, struct job_group *group, pid_t pid), void *arg)
{
    for (size_t i = 0; i < census->count; i++) {
        struct job_group *group = job_groups_find(groups, census->items[i].group);
        if (group != NULL && is_pausing(group)) {
            visit(arg, group, census->items[i].pid);
        }
    }
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        if (group->is_process && group->life < GROUP_ENDED && is_pausing(group) &&
            !job_group_is_spared(group)) {
            visit(arg, group, group->id);
        }
    }
}

void job_pauses_collect(struct job_pauses *pauses)
{
    pause_collect(&pauses->pause);
}

static void worsen(struct job_group *group, enum pause_state state)
{
    for (; group != NULL; group = group->parent) {
        group->pause = MAX(group->pause, state);
    }
}

struct judgement {
    const struct pause *pause;
};

static void judge_process(void *arg, struct job_group *group, pid_t pid)
{
    const struct judgement *judgement = arg;
    worsen(group, pause_state_of(judgement->pause, pid));
}

/* A search that has gained a process may have missed its children, but the new process is PAUSE_PENDING then. */
void job_pauses_judge(const struct job_pauses *pauses, struct job_groups *groups,
                      const struct job_search *search)
{
    if (!search->is_whole || count_pausing(groups) == 0) {
        return;
    }
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        group->pause = is_pausing(group) ? PAUSE_HOLDS : PAUSE_PENDING;
    }
    for (struct job_group *group = groups->first; group != NULL; group = group->next) {
        if (group->family.never_pauses && is_pausing(group)) {
            worsen(group, PAUSE_REFUSED);
        }
    }
    visit_processes(groups, &search->census, judge_process, &(struct judgement){&pauses->pause});
}

static void list_process(void *arg, struct job_group *group, pid_t pid)
{
    struct pause_rows *round = arg;
    const struct job_group *top = job_group_top(group);
    /* The root or leader is never below the taker, even if that has exited. */
    const struct pause_row row = {.pid = pid, .taker = pid == top->id ? pid : top->taker};
    if (!top->family.never_pauses) {
        ARRAY_APPEND(round, row);
    }
}

void job_pauses_ask(struct job_pauses *pauses, struct job_groups *groups,
                    const struct job_search *search)
{
    struct pause_rows round = {0};
    size_t count = count_pausing(groups);
    if (count == 0 && pauses->group_count == 0) {
        return;
    }
    visit_processes(groups, &search->census, list_process, &round);
    /* A process that an incomplete list lacked would go on. */
    if (search->is_whole && pause_ask(&pauses->pause, round.items, round.count)) {
        pauses->group_count = count;
    }
    ARRAY_DONE(&round);
}

bool job_pauses_are_outdated(const struct job_pauses *pauses, struct job_groups *groups)
{
    return count_pausing(groups) != pauses->group_count;
}

void job_pauses_done(struct job_pauses *pauses)
{
    pause_close(&pauses->pause);
}

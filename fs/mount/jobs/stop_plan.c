/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes the next step for a job, and its time, from the lease and the unmount. stop_plan.h has the schedule.
 *
 * Invariant 1: the time of SIGKILL never moves later. So a job that has got SIGTERM ends even if the lease returns.
 *
 * Invariant 2: a job that has been PAUSED never gets SIGTERM. Its handler would run when another host may have the lock.
 */
#include "fs/mount/jobs/stop_plan.h"

#include <sys/param.h>

bool stop_plan_is_pausing(const struct stop_plan *plan)
{
    return plan->phase == STOP_PAUSING || plan->phase == STOP_PAUSED;
}

bool stop_plan_is_stopping(const struct stop_plan *plan)
{
    return plan->phase == STOP_TERMINATED || plan->phase == STOP_KILLED;
}

static bool is_strict(const struct stop_plan *plan, const struct stop_facts *facts)
{
    return stop_plan_is_stopping(plan) ? plan->is_strict : facts->is_strict;
}

/* A job that is not paused by then is killed. */
static uint64_t pause_due_ms(const struct stop_facts *facts)
{
    return facts->lease_until_ms + facts->timeout_ms / 8;
}

/* Returns the time of SIGKILL that the facts ask for, or STOP_NEVER. */
static uint64_t kill_ms(const struct stop_facts *facts)
{
    uint64_t due_ms = facts->is_unmounting ? facts->now_ms + STOP_GRACE_MS : STOP_NEVER;
    if (facts->now_ms >= facts->lease_until_ms) {
        due_ms = MIN(due_ms, pause_due_ms(facts));
    }
    return facts->has_lost_server || facts->has_missed_watchdog ? facts->now_ms : due_ms;
}

static enum stop_reason reason_of(const struct stop_facts *facts)
{
    if (facts->has_missed_watchdog) {
        return STOP_FOR_WATCHDOG;
    }
    if (facts->has_lost_server) {
        return STOP_FOR_CRASH;
    }
    if (facts->lease_until_ms <= STOP_LEASE_GONE_MS) {
        return STOP_FOR_SESSION;
    }
    if (facts->is_unmounting) {
        return STOP_FOR_UNMOUNT;
    }
    return facts->pause == PAUSE_SIGNALLED ? STOP_FOR_SIGNAL : STOP_FOR_LEASE;
}

/* True if the job need not end, because it has its lease or can wait for it. */
static bool may_live(const struct stop_facts *facts)
{
    if (facts->is_unmounting || facts->has_lost_server || facts->has_missed_watchdog ||
        facts->lease_until_ms <= STOP_LEASE_GONE_MS) {
        return false;
    }
    return facts->now_ms < facts->lease_until_ms || facts->pause == PAUSE_HOLDS ||
           (facts->pause == PAUSE_PENDING && facts->now_ms < pause_due_ms(facts));
}

static enum stop_action resume(struct stop_plan *plan)
{
    bool was_pausing = stop_plan_is_pausing(plan);
    plan->phase = STOP_RUNS;
    return was_pausing ? STOP_RESUME : STOP_WAIT;
}

static enum stop_action step_living(struct stop_plan *plan, const struct stop_facts *facts)
{
    if (facts->now_ms < facts->lease_until_ms) {
        return resume(plan);
    }
    if (plan->phase == STOP_RUNS) {
        plan->phase = STOP_PAUSING;
        return STOP_PAUSE;
    }
    if (facts->pause == PAUSE_HOLDS) {
        plan->phase = STOP_PAUSED;
    }
    return STOP_WAIT;
}

static enum stop_action step_strict(struct stop_plan *plan, const struct stop_facts *facts)
{
    if (plan->phase == STOP_KILLED) {
        return facts->is_unmounting && facts->now_ms >= plan->due_ms ? STOP_GIVE_UP : STOP_WAIT;
    }
    bool runs = !stop_plan_is_stopping(plan);
    if (runs && may_live(facts)) {
        return step_living(plan, facts);
    }
    uint64_t due_ms = MIN(kill_ms(facts), runs ? STOP_NEVER : plan->due_ms);
    enum stop_reason reason = runs ? reason_of(facts) : plan->reason;
    if (facts->now_ms >= due_ms || plan->phase == STOP_PAUSED || reason == STOP_FOR_SIGNAL) {
        *plan = (struct stop_plan){.phase = STOP_KILLED,
                                   .is_strict = true,
                                   .reason = reason,
                                   .due_ms = facts->now_ms + STOP_KILLED_MS};
        return STOP_SEND_KILL;
    }
    *plan = (struct stop_plan){
        .phase = STOP_TERMINATED, .is_strict = true, .reason = reason, .due_ms = due_ms};
    return runs ? STOP_SEND_TERM : STOP_WAIT;
}

/* systemd leaves some processes running until the very end, such as the jobs of cron, but stops the mount earlier. Such a
 * process, if it is no strict job, gets no SIGKILL, because it may be a database that is saving its data. */
static enum stop_action step_lenient(struct stop_plan *plan, const struct stop_facts *facts)
{
    if (stop_plan_is_stopping(plan)) {
        return facts->now_ms >= plan->due_ms ? STOP_GIVE_UP : STOP_WAIT;
    }
    if (!facts->is_shutdown) {
        return resume(plan);
    }
    *plan = (struct stop_plan){.phase = STOP_TERMINATED, .due_ms = facts->now_ms + STOP_GRACE_MS};
    return STOP_SEND_TERM;
}

enum stop_action stop_plan_step(struct stop_plan *plan, const struct stop_facts *facts)
{
    /* The watchdog kills without a word, so its victim still needs a reason. */
    bool lacks_reason = facts->has_missed_watchdog && !stop_plan_is_stopping(plan);
    if (plan->phase != STOP_RUNS && facts->has_ended && !lacks_reason) {
        return STOP_FINISH;
    }
    return is_strict(plan, facts) ? step_strict(plan, facts) : step_lenient(plan, facts);
}

uint64_t stop_plan_next_ms(const struct stop_plan *plan, const struct stop_facts *facts)
{
    if (plan->phase == STOP_KILLED) {
        return facts->is_unmounting ? plan->due_ms : STOP_NEVER;
    }
    if (plan->phase == STOP_PAUSING) {
        return pause_due_ms(facts);
    }
    bool awaits_lease = is_strict(plan, facts) && facts->now_ms < facts->lease_until_ms;
    return MIN(awaits_lease ? facts->lease_until_ms : STOP_NEVER,
               stop_plan_is_stopping(plan) ? plan->due_ms : STOP_NEVER);
}

uint64_t stop_plan_watchdog_ms(const struct stop_plan *plan, const struct stop_facts *facts)
{
    if (!is_strict(plan, facts) || plan->phase == STOP_PAUSED || plan->phase == STOP_KILLED) {
        return STOP_NEVER;
    }
    return facts->lease_until_ms + (uint64_t)facts->timeout_ms * 3 / 16;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * No work follows the end of the lock, the lock ends soon after the last worker, a job goes on after an outage, and no stranger
 * is paused or gets a signal. The exceptions are those of docs/reference/locks.md, "Limits of jobs", and their times are in
 * fs/mount/jobs/job_search.h and heirs.h.
 */
#include "tests/jobs/world.h"

#include <signal.h>
#include <sys/param.h>

#define YOUNG_US       (600 * MS)
#define FIRST_CHILD_US (100 * MS)
#define LATE_US        (2000 * MS)
#define GOES_ON_US     (50 * MS) /* a job that outlives a parent by less has ended with it */

static void judge(enum verdict verdict)
{
    world.verdict = MAX(world.verdict, verdict);
}

/* Returns for how long the supervisor has got no CPU between two times. */
static uint64_t stalled_us(uint64_t from_us, uint64_t to_us)
{
    uint64_t sum_us = 0;
    for (size_t i = 0; i < MIN(world.stall_count, STALLS_MAX); i++) {
        if (world.stalls[i].at_us <= to_us &&
            world.stalls[i].at_us + world.stalls[i].us >= from_us) {
            sum_us += world.stalls[i].us;
        }
    }
    return sum_us;
}

/* A session whose leader has ended at once is what a double fork leaves. */
static bool is_in_daemon(const struct proc *proc)
{
    const struct proc *leader = &world.procs[proc->session];
    return proc->session != world.session &&
           (leader->is_daemon || (leader->state != PROC_RUNS &&
                                  leader->ended_us - leader->started_us <= FIRST_CHILD_US));
}

/* Returns the row that lets `worker` run without the lock because of `proc`, which is the worker or an ancestor. */
static enum verdict excuse(const struct proc *worker, const struct proc *proc)
{
    if (is_in_daemon(proc)) {
        return ROW_DAEMON;
    }
    if (proc->orphaned_us == 0 || proc->group == world.group) {
        return BROKEN_OVERLAP;
    }
    uint64_t age_us = proc->orphaned_us - MIN(proc->grouped_us, proc->orphaned_us);
    bool goes_on =
        world.group_ended_us == 0 || world.group_ended_us > proc->orphaned_us + GOES_ON_US;
    bool is_elsewhere = worker->session != world.session;
    if (!is_elsewhere && world.group == world.session) {
        return BROKEN_OVERLAP;
    }
    if (age_us < YOUNG_US && (is_elsewhere || goes_on)) {
        return is_elsewhere ? ROW_OTHER_SESSION : ROW_SHARED_SESSION;
    }
    uint64_t lost_us = stalled_us(proc->started_us, proc->orphaned_us + GOES_ON_US);
    return lost_us > 0 && age_us < YOUNG_US + lost_us ? ROW_STALLED : BROKEN_OVERLAP;
}

/* The same for a family, in which only a process without the lock's descriptor can be missed. */
static enum verdict excuse_in_family(const struct proc *worker, const struct proc *proc)
{
    if (worker->has_file || proc->orphaned_us == 0) {
        return BROKEN_OVERLAP;
    }
    uint64_t lost_us = stalled_us(proc->started_us, proc->orphaned_us + GOES_ON_US);
    return proc->orphaned_us - proc->started_us < YOUNG_US + lost_us ? ROW_CLOSED_ORPHAN
                                                                     : BROKEN_OVERLAP;
}

bool rules_check_work(const struct proc *proc)
{
    if (!proc->is_in_job || proc->detaches || world.now_us <= world.free_us) {
        return true;
    }
    enum verdict verdict = BROKEN_OVERLAP;
    for (const struct proc *at = proc; at->is_in_job && !proc->is_in_reach;
         at = &world.procs[at->creator]) {
        verdict = MIN(verdict, world.is_family ? excuse_in_family(proc, at) : excuse(proc, at));
    }
    if (world.is_family && world.group_ended_us != 0 && !world.is_signalled) {
        verdict = ROW_RELEASED;
    }
    trace("%d works without the lock", proc->pid);
    judge(verdict);
    return false;
}

void rules_check_signal(const struct proc *proc, int number)
{
    if (!proc->is_in_job) {
        judge(BROKEN_STRANGER);
    }
    if ((number != SIGTERM && number != SIGKILL) || world.is_signalled) {
        return;
    }
    if (world.end == END_OUTAGE && !world.refuses_tracing && !world.is_overdue) {
        judge(BROKEN_NEEDLESS);
    }
    world.is_signalled = true;
    FOR_EACH_PROC(each) /* Parents come first. */
    {
        bool is_first = world.is_family ? each->pid == world.script : each->group == world.group;
        bool stays_paused = each->is_paused && (world.is_family || !is_in_daemon(each));
        each->is_in_reach = each->state == PROC_RUNS &&
                            (is_first || stays_paused || world.procs[each->parent].is_in_reach);
    }
}

void rules_check_pause(struct proc *proc)
{
    if (!proc->is_in_job) {
        judge(BROKEN_STRANGER);
    }
    /* A worker that turns out to be a daemon goes on. */
    proc->is_in_reach |= world.is_family || proc->session == world.session;
}

/* A pause that is over does not keep a worker from detaching. */
void rules_note_session(struct proc *proc)
{
    if (!world.is_family && !world.is_signalled) {
        proc->is_in_reach = false;
    }
}

void rules_check_expiry(const struct proc *wrapper, bool signal_waits)
{
    bool is_above = wrapper->pid < world.script;
    world.is_overdue |= is_above;
    if (is_above && signal_waits) {
        judge(BROKEN_STILL_PAUSED);
    }
}

static bool is_paused_too_long(const struct proc *proc)
{
    return proc->is_paused && world.returned_us != 0 &&
           world.now_us > world.returned_us + LATE_US + stalled_us(world.returned_us, world.now_us);
}

bool rules_check_end(void)
{
    uint64_t last_us = 0;
    bool has_slow_daemon = false;
    FOR_EACH_PROC(proc)
    {
        if (is_paused_too_long(proc)) {
            judge(BROKEN_STILL_PAUSED);
            return true;
        }
    }
    FOR_EACH_PROC(proc)
    {
        bool is_server = proc->detaches && proc->on_term == TERM_ENDS_WORK;
        if (!proc->is_in_job) {
            continue;
        }
        if (is_server) { /* It has kept the lock until it detached, which a pause can delay. */
            last_us = MAX(last_us, proc->grouped_us);
            continue;
        }
        if (proc->state == PROC_RUNS) {
            return false;
        }
        last_us = MAX(last_us, proc->ended_us);
        has_slow_daemon |= proc->detaches && proc->ended_us - proc->started_us > FIRST_CHILD_US;
    }
    if (world.free_us <= world.now_us) {
        return true;
    }
    if (world.script == 0 || world.now_us < last_us + LATE_US + stalled_us(last_us, world.now_us)) {
        return false;
    }
    if (!world
             .is_signalled) { /* A stopped job keeps its lock until SIGKILL, if a server was still a part of it. */
        judge(has_slow_daemon ? ROW_SLOW_DAEMON : BROKEN_LATE);
    }
    return true;
}

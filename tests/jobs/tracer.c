/* SPDX-License-Identifier: Apache-2.0
 *
 * Stands in for common/host/pause.c. A round takes effect a while after it has begun, when its list may be outdated.
 */
#include "tests/jobs/world.h"

#include <signal.h>

static bool is_at_or_above(pid_t pid, pid_t other)
{
    while (other != 0 && other != pid) {
        other = world.procs[other].parent;
    }
    return other == pid;
}

/* Lets the time of a wrapper such as timeout(1) run out just as its child is paused. */
static void let_wrapper_expire(struct proc *proc)
{
    const struct proc *wrapper = &world.procs[proc->parent];
    if (world.end != END_OUTAGE || wrapper->on_term != TERM_IS_PASSED || draw(4) != 0) {
        return;
    }
    trace("  the time of %d is over", wrapper->pid);
    kernel_signal(proc, SIGTERM);
    proc->has_inner_signal = world.rows[wrapper->pid].is_asked &&
                             !is_at_or_above(wrapper->pid, world.rows[wrapper->pid].taker);
    rules_check_expiry(wrapper, proc->has_inner_signal);
}

static enum pause_state hold(struct proc *proc)
{
    if (proc->state != PROC_RUNS || proc->signal == SIGKILL) {
        return PAUSE_HOLDS;
    }
    if (world.refuses_tracing) {
        return PAUSE_REFUSED;
    }
    if (proc->exec_until_us > world.now_us) {
        return PAUSE_PENDING;
    }
    if (!proc->is_paused) {
        trace("  %d is paused", proc->pid);
        rules_check_pause(proc);
        proc->is_paused = true;
        let_wrapper_expire(proc);
    }
    return proc->signal == SIGTERM && !proc->has_inner_signal ? PAUSE_SIGNALLED : PAUSE_HOLDS;
}

void tracer_answer(void)
{
    world.trace_us = NEVER;
    FOR_EACH_PROC(proc)
    {
        if (world.rows[proc->pid].is_asked) {
            world.rows[proc->pid].answer = hold(proc);
        } else if (proc->is_paused) {
            trace("  %d goes on", proc->pid);
            proc->is_paused = false;
        }
    }
}

void pause_collect(struct pause *pause)
{
    if (pause->is_asking && world.trace_us == NEVER) {
        pause->is_asking = false;
        for (size_t i = 0; i < PROCS_MAX; i++) {
            world.rows[i].state = world.rows[i].answer;
        }
    }
}

enum pause_state pause_state_of(const struct pause *pause, pid_t pid)
{
    (void)pause;
    return world.rows[pid].is_asked ? world.rows[pid].state : PAUSE_PENDING;
}

bool pause_ask(struct pause *pause, const struct pause_row *wanted, size_t count)
{
    bool is_listed[PROCS_MAX] = {false};
    if (pause->is_asking) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        is_listed[wanted[i].pid] = true;
        world.rows[wanted[i].pid].taker = wanted[i].taker;
    }
    for (pid_t pid = 0; pid < PROCS_MAX; pid++) {
        world.rows[pid].state = pause_state_of(pause, pid);
        world.rows[pid].is_asked = is_listed[pid];
    }
    pause->is_asking = true;
    world.trace_us = world.now_us + (world.load == LOAD_SUPERVISOR ? draw(100 * MS) : draw(2 * MS));
    return true;
}

void pause_close(struct pause *pause)
{
    (void)pause;
}

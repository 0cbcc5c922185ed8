/* SPDX-License-Identifier: Apache-2.0
 *
 * The process table: forks, groups, sessions, signals and exits, each after a random wait for a CPU.
 */
#include "tests/jobs/world.h"

#include <signal.h>
#include <sys/param.h>

#include "common/base/check.h"

#define BEAT_US   (100 * MS) /* between two pieces of work */
#define SAVING_US (500 * MS)

static uint64_t next_turn_us(void)
{
    bool waits = world.load != LOAD_IDLE && draw(12) == 0;
    return world.now_us + (waits ? draw(200 * MS) : 50 + draw(1500));
}

struct proc *kernel_find(pid_t pid)
{
    return pid > 0 && pid < world.next_pid && world.procs[pid].state != PROC_GONE
               ? &world.procs[pid]
               : NULL;
}

bool kernel_has_member(pid_t group, bool must_run)
{
    FOR_EACH_PROC(proc)
    {
        if (proc->group == group &&
            (must_run ? proc->state == PROC_RUNS : proc->state != PROC_GONE)) {
            return true;
        }
    }
    return false;
}

bool kernel_is_dying(const struct proc *proc)
{
    return proc->signal == SIGKILL || (proc->signal == SIGTERM && proc->on_term == TERM_KILLS);
}

void kernel_signal(struct proc *proc, int number)
{
    if (proc->state != PROC_RUNS || proc->signal == SIGKILL) {
        return;
    }
    if (number == SIGSTOP || number == SIGCONT) {
        proc->is_halted = number == SIGSTOP;
        return;
    }
    proc->signal = number;
    proc->signal_us = next_turn_us();
    proc->is_halted = proc->is_halted && number != SIGKILL;
    proc->is_paused = proc->is_paused && number != SIGKILL;
}

static void spawn(struct proc *parent, const struct program *program)
{
    pid_t pid = world.next_pid++;
    CHECK(pid < PROCS_MAX);
    world.procs[pid] = (struct proc){.state = PROC_RUNS,
                                     .pid = pid,
                                     .parent = parent->pid,
                                     .group = parent->group,
                                     .session = parent->session,
                                     .sibling = parent->last_child,
                                     .step = program->steps,
                                     .due_us = next_turn_us(),
                                     .has_file = parent->has_file,
                                     .creator = parent->pid,
                                     .is_in_job = parent->is_in_job,
                                     .detaches = parent->detaches,
                                     .started_us = world.now_us,
                                     .grouped_us = world.now_us};
    parent->last_child = pid;
    trace("%d forks %d (%s)", parent->pid, pid, program->name);
}

void kernel_boot(const struct program *program)
{
    for (pid_t pid = INIT_PID; pid <= SUPERVISOR_PID; pid++) {
        world.procs[pid] = (struct proc){.state = PROC_RUNS,
                                         .pid = pid,
                                         .parent = pid - 1,
                                         .group = pid,
                                         .session = pid,
                                         .due_us = NEVER};
    }
    world.next_pid = SUPERVISOR_PID + 1;
    spawn(&world.procs[INIT_PID], program);
}

static void end_process(struct proc *proc)
{
    struct proc *parent = &world.procs[proc->parent];
    trace("%d exits", proc->pid);
    proc->state = PROC_ZOMBIE;
    proc->signal = 0;
    proc->ended_us = world.now_us;
    proc->due_us = next_turn_us();
    if (parent->pid != INIT_PID && parent->due_us == NEVER) {
        parent->due_us = proc->due_us;
    }
    FOR_EACH_PROC(child)
    {
        if (child->parent == proc->pid && child->state == PROC_RUNS) {
            child->parent = INIT_PID;
            child->orphaned_us = world.now_us;
            child->is_daemon = child->session == child->pid && !kernel_is_dying(child);
        }
    }
}

/* Returns true when the work is done. */
static bool work(struct proc *proc)
{
    if (proc->on_term != TERM_ENDS_WORK) {
        proc->on_term = TERM_ENDS_WORK;
        proc->work_until_us = world.now_us + proc->step->us;
    }
    if (!rules_check_work(proc) || world.now_us >= proc->work_until_us) {
        return true;
    }
    proc->due_us = MIN(proc->work_until_us, world.now_us + BEAT_US);
    return false;
}

/* Returns false if the step must be repeated. */
static bool run_step(struct proc *proc)
{
    proc->due_us = next_turn_us();
    switch (proc->step->op) {
    case OP_EXIT:
        end_process(proc);
        break;
    case OP_EXEC:
        proc->exec_until_us = proc->due_us;
        break;
    case OP_SETPGID:
    case OP_JOIN:
        proc->group = proc->step->op == OP_JOIN ? proc->sibling : proc->pid;
        proc->grouped_us = world.now_us;
        trace("%d enters group %d", proc->pid, proc->group);
        break;
    case OP_SETSID:
        proc->group = proc->session = proc->pid;
        proc->is_daemon = proc->parent == INIT_PID;
        proc->grouped_us = world.now_us;
        rules_note_session(proc);
        trace("%d leads a session", proc->pid);
        break;
    case OP_FORK:
        spawn(proc, proc->step->child);
        break;
    case OP_WAIT:
        if (world.procs[proc->last_child].state == PROC_RUNS) {
            proc->due_us = NEVER;
        }
        return proc->due_us != NEVER;
    case OP_PAUSE:
        proc->due_us = world.now_us + proc->step->us;
        break;
    case OP_WORK:
        return work(proc);
    case OP_LOCK:
        return server_lock(proc);
    case OP_OPEN:
        proc->has_file = proc->is_opener = true;
        break;
    case OP_CLOSE:
        proc->has_file = false;
        break;
    case OP_PASS_TERM:
        proc->on_term = TERM_IS_PASSED;
        break;
    case OP_DETACH:
        proc->detaches = !world.is_family;
        break;
    }
    return true;
}

static void take_signal(struct proc *proc)
{
    if (kernel_is_dying(proc)) {
        end_process(proc);
    } else if (proc->on_term == TERM_ENDS_WORK) {
        proc->work_until_us = MIN(proc->work_until_us, world.now_us + SAVING_US);
    } else {
        kernel_signal(&world.procs[proc->last_child], SIGTERM);
    }
    proc->signal = 0;
}

static void move(struct proc *proc)
{
    if (proc->state == PROC_ZOMBIE) {
        proc->state = PROC_GONE;
    } else if (proc->signal != 0) {
        take_signal(proc);
    } else if (run_step(proc)) {
        proc->step++;
    }
    server_watch();
}

/* Returns the process that moves before *at_us, and lowers that time. */
static struct proc *find_next(uint64_t *at_us)
{
    struct proc *first = NULL;
    FOR_EACH_PROC(proc)
    {
        uint64_t due_us = proc->signal != 0 ? proc->signal_us : proc->due_us;
        if (due_us < *at_us && proc->state != PROC_GONE && !proc->is_halted && !proc->is_paused) {
            first = proc;
            *at_us = due_us;
        }
    }
    return first;
}

void kernel_advance(uint64_t us, bool ends_at_wake)
{
    uint64_t until_us = world.now_us + us;
    while (!(ends_at_wake && world.is_woken)) {
        uint64_t at_us = MIN(MIN(world.end_us, world.serve_us), world.trace_us);
        struct proc *next = find_next(&at_us);
        world.now_us = MAX(world.now_us, MIN(at_us, until_us));
        if (at_us > until_us) {
            return;
        }
        if (next != NULL) {
            move(next);
        } else if (at_us == world.end_us) {
            server_end_job();
        } else if (at_us == world.trace_us) {
            tracer_answer();
        } else {
            server_serve();
        }
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes the job table as fs/mount/locks/claim.c does, and ends the job in the way that the seed has chosen.
 */
#include "tests/jobs/world.h"

#include <signal.h>
#include <sys/param.h>

static enum slot_state slot_state(void)
{
    const struct slot_status status = world.table->slots[0].status;
    return status.state;
}

static void list_slot(const struct proc *script)
{
    struct job_slot *slot = &world.table->slots[0];
    world.script = script->pid;
    world.group = script->group;
    world.session = script->session;
    FOR_EACH_PROC(proc)
    {
        proc->is_in_job = world.is_family ? proc == script : proc->group == world.group;
    }
    world.procs[script->pid].has_file = world.procs[script->pid].is_opener = true;
    *slot = (struct job_slot){.listed_ms = world.now_us / MS,
                              .group = world.group,
                              .session = world.session,
                              .taker = world.is_family ? 0 : script->pid,
                              .family.root = world.is_family ? script->pid : 0,
                              .file = {.st_ino = LOCK_ST_INO, .opened_ms = world.now_us / MS},
                              .is_strict = true};
    slot->status =
        (struct slot_status){.serial = 1, .state = world.is_family ? SLOT_TAKEN : SLOT_LISTED};
    world.table->count = 1;
    world.is_woken = true;
    if (world.end != END_NORMAL) {
        world.end_us = world.now_us + 5 * MS + draw(draw(2) == 0 ? 3000 * MS : 100 * MS);
    }
    trace("%d locks for group %d, session %d", world.script, world.group, world.session);
}

bool server_lock(const struct proc *proc)
{
    if (world.script == 0) {
        list_slot(proc);
    }
    if (slot_state() == SLOT_REFUSED) {
        kernel_signal(&world.procs[proc->pid], SIGKILL); /* as `mkdir LOCK || exit` */
    }
    return slot_state() != SLOT_LISTED;
}

static bool has_holder(void)
{
    if (!world.is_family) {
        return kernel_has_member(world.group, true /* must_run */);
    }
    FOR_EACH_PROC(proc)
    {
        if (proc->is_in_job && proc->has_file && proc->state == PROC_RUNS) {
            return true;
        }
    }
    return false;
}

void server_watch(void)
{
    if (world.group != 0 && world.group_ended_us == 0 && !has_holder()) {
        world.group_ended_us = world.now_us;
        world.serve_us = world.now_us + 200 + draw(2) * 5 * MS;
    }
}

void server_serve(void)
{
    struct job_slot *slot = &world.table->slots[0];
    enum slot_state state = slot_state();
    pid_t worker = slot->worker;
    bool runs = worker > 0 && kernel_has_member(worker, false /* must_run */);
    if (state == SLOT_STOPPED || state == SLOT_REFUSED ||
        (world.is_family && state != SLOT_STOPPING)) {
        trace("the lock is free");
        slot->status = (struct slot_status){.serial = 1, .state = SLOT_FREE};
        world.free_us = MIN(world.free_us, world.now_us);
        world.serve_us = NEVER;
        world.is_woken = true;
        return;
    }
    if (state == SLOT_TAKEN && !runs && worker != JOB_WORKER_UNKNOWN) {
        slot->worker = JOB_WORKER_UNKNOWN;
        world.is_woken = true;
    }
    world.serve_us = world.now_us + (runs || state != SLOT_TAKEN ? 100 * MS : 2 * MS);
}

static bool is_hit(const struct proc *proc)
{
    if (world.end == END_TERM || world.end == END_KILL) {
        return proc->pid == world.script;
    }
    return world.end == END_UNIT_STOP ? proc->is_in_job : proc->group == world.group;
}

static void end_lease(void)
{
    uint64_t rest_us = world.table->timeout_ms / 4 * MS;
    trace("the lease ends");
    world.lapsed_us = world.now_us;
    world.table->lease_until_ms = world.now_us / MS;
    world.end_us = world.now_us + draw(draw(2) == 0 ? 2 * rest_us : 100 * MS);
    if (world.end == END_CUT) {
        world.free_us = MIN(world.free_us, world.now_us + rest_us);
        world.end_us += rest_us;
    }
}

static void renew_lease(void)
{
    struct job_slot *slot = &world.table->slots[0];
    trace("the lease returns in %s session", world.end == END_CUT ? "a new" : "the same");
    if (world.end == END_CUT && slot_state() != SLOT_FREE) {
        slot->has_lost_session = true;
        (void)job_table_move(slot, (struct slot_status){1, SLOT_TAKEN}, SLOT_STOPPING);
    }
    world.returned_us = world.now_us;
    world.table->lease_until_ms = (START_US + FOREVER_US) / MS;
}

void server_end_job(void)
{
    int number = world.end == END_KILL || world.end == END_KILL_GROUP ? SIGKILL : SIGTERM;
    world.end_us = NEVER;
    if (world.end == END_CUT || world.end == END_OUTAGE) {
        if (world.lapsed_us == 0) {
            end_lease();
        } else {
            renew_lease();
        }
        world.is_woken = true;
        return;
    }
    FOR_EACH_PROC(proc)
    {
        if (is_hit(proc)) {
            trace("%d gets signal %d from outside", proc->pid, number);
            kernel_signal(proc, number);
        }
    }
}

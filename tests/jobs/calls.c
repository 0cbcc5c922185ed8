/* SPDX-License-Identifier: Apache-2.0
 *
 * Stands in for all that the supervisor calls. The linker redirects each function that WRAP defines.
 */
#include "tests/jobs/world.h"

#include <dirent.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/offload.h"
#include "fs/mount/base/process_files.h"
#include "fs/mount/jobs/stop_notice.h"

#define TICK_US    (10 * MS)
#define FIRST_PIPE (1 << 30) /* above all real descriptors */

#define WRAP(name, type, ...)                                  \
    type wrapped_##name(__VA_ARGS__) __asm__("__wrap_" #name); \
    type wrapped_##name(__VA_ARGS__)

static void take_time(void)
{
    uint64_t us = 2 + draw(40);
    if (world.load == LOAD_SUPERVISOR && draw(400) == 0) {
        us = draw(200 * MS);
        trace("  the supervisor stalls for %d ms", (int)(us / MS));
        world.stalls[world.stall_count % STALLS_MAX].at_us = world.now_us;
        world.stalls[world.stall_count++ % STALLS_MAX].us = us;
    }
    kernel_advance(us, false /* ends_at_wake */);
}

static struct proc *look_at(pid_t pid)
{
    take_time();
    errno = ESRCH;
    return kernel_find(pid);
}

/* ---- system calls ---- */

WRAP(clock_boottime_ms, uint64_t, void)
{
    return world.now_us / MS;
}

WRAP(getpgid, pid_t, pid_t pid)
{
    const struct proc *proc = look_at(pid);
    return proc != NULL ? proc->group : -1;
}

WRAP(getsid, pid_t, pid_t pid)
{
    const struct proc *proc = look_at(pid);
    return proc != NULL ? proc->session : -1;
}

WRAP(getpgrp, pid_t, void)
{
    return SUPERVISOR_PID;
}

WRAP(getpriority, int, int which, id_t group)
{
    (void)which;
    take_time();
    errno = kernel_has_member((pid_t)group, false /* must_run */) ? 0 : ESRCH;
    return errno == 0 ? 0 : -1;
}

/* A negative target is a process group. */
static bool exists(pid_t target)
{
    return target < 0 ? kernel_has_member(-target, false /* must_run */)
                      : kernel_find(target) != NULL;
}

WRAP(kill, int, pid_t target, int number)
{
    take_time();
    trace("  the supervisor sends signal %d to %d", number, target);
    FOR_EACH_PROC(proc)
    {
        if ((proc->pid == target || proc->group == -target) && proc->state == PROC_RUNS) {
            rules_check_signal(proc, number);
            kernel_signal(proc, number);
        }
    }
    return exists(target) ? 0 : -1;
}

/* The names in /proc. Like getdents(2), it reads ahead, and asks for more at its end. */
struct listing {
    pid_t next;
    pid_t end;
    bool has[PROCS_MAX];
    struct dirent entry;
};

WRAP(opendir, struct listing *, const char *path)
{
    (void)path;
    return calloc(1, sizeof(struct listing));
}

WRAP(readdir, struct dirent *, struct listing *listing)
{
    for (;; listing->next++) {
        if (listing->next == listing->end) {
            take_time();
            for (; listing->end < world.next_pid; listing->end++) {
                listing->has[listing->end] = kernel_find(listing->end) != NULL;
            }
        }
        if (listing->next == listing->end) {
            return NULL;
        }
        if (listing->has[listing->next]) {
            (void)snprintf(listing->entry.d_name, sizeof listing->entry.d_name, "%d",
                           listing->next++);
            return &listing->entry;
        }
    }
}

WRAP(closedir, int, struct listing *listing)
{
    free(listing);
    return 0;
}

WRAP(pipe2, int, int *ends, int flags)
{
    (void)flags;
    CHECK(world.pipe_count < PIPES_MAX);
    ends[0] = ends[1] = FIRST_PIPE + world.pipe_count++;
    return 0;
}

WRAP(fcntl, int, int fd, int command, ...)
{
    va_list rest;
    if (command != F_SETOWN && command != F_GETOWN_EX) {
        return 0;
    }
    pid_t *owner = &world.owners[fd - FIRST_PIPE];
    take_time();
    va_start(rest, command);
    if (command == F_SETOWN) {
        pid_t target = va_arg(rest, int);
        *owner = exists(target) ? target : 0;
    } else {
        bool is_named = !world.forgets_owners || exists(*owner);
        va_arg(rest, struct f_owner_ex *)->pid = is_named ? abs(*owner) : 0;
    }
    va_end(rest);
    return 0;
}

WRAP(eventfd_read, int, int fd, eventfd_t *out_value)
{
    (void)fd;
    *out_value = world.is_woken;
    world.is_woken = false;
    return 0;
}

/* ---- process.h ---- */

/* Answers as a read of /proc/PID/stat would, which blocks during execve(2). */
static enum answer read_stat(pid_t pid)
{
    const struct proc *proc = look_at(pid);
    if (proc != NULL && proc->exec_until_us > world.now_us) {
        kernel_advance(MIN(OFFLOAD_SLEEP_MS * MS, proc->exec_until_us - world.now_us),
                       false /* ends_at_wake */);
    }
    if (proc == NULL || proc->state != PROC_RUNS) {
        return ANSWER_NO;
    }
    return proc->exec_until_us > world.now_us ? ANSWER_UNKNOWN : ANSWER_YES;
}

enum answer process_started(pid_t tgid, uint64_t *out_ticks)
{
    enum answer answer = read_stat(tgid);
    *out_ticks = answer == ANSWER_YES ? world.procs[tgid].started_us / TICK_US : 0;
    return answer;
}

enum answer process_is_dying(pid_t tgid)
{
    enum answer answer = read_stat(tgid);
    return answer == ANSWER_YES ? answer_of(kernel_is_dying(&world.procs[tgid])) : answer;
}

bool process_has_ended(pid_t tgid)
{
    const struct proc *proc = look_at(tgid);
    return tgid != 0 && (proc == NULL || proc->state != PROC_RUNS);
}

pid_t process_group_of(pid_t tid)
{
    const struct proc *proc = look_at(tid);
    return proc != NULL ? proc->group : 0;
}

struct process_family process_family(pid_t tid)
{
    const struct proc *proc = look_at(tid);
    return proc != NULL ? (struct process_family){tid, proc->parent} : (struct process_family){0};
}

enum answer process_other_family(pid_t tid, struct process_family *out)
{
    *out = process_family(tid);
    return answer_of(out->tgid != 0);
}

enum answer process_find_child(pid_t tgid, bool (*visit)(void *arg, pid_t child), void *arg)
{
    pid_t children[PROCS_MAX];
    size_t count = 0;
    take_time();
    FOR_EACH_PROC(proc)
    {
        if (proc->parent == tgid && proc->state != PROC_GONE) {
            children[count++] = proc->pid;
        }
    }
    for (size_t i = 0; i < count; i++) {
        if (visit(arg, children[i])) {
            return ANSWER_YES;
        }
    }
    return ANSWER_NO;
}

bool process_read_file(pid_t tid, const char *file, char *text, size_t text_bytes)
{
    const struct proc *proc = look_at(tid);
    (void)file;
    return proc != NULL &&
           snprintf(text, text_bytes, "\nState:\t%c", proc->is_halted ? 'T' : 'S') > 0;
}

bool process_list_files(pid_t tgid, dev_t device, struct file_list *out)
{
    enum answer answer = read_stat(tgid);
    (void)device;
    out->st_inos[0] = LOCK_ST_INO;
    out->count = answer == ANSWER_YES && world.procs[tgid].has_file ? 1 : 0;
    return answer != ANSWER_UNKNOWN;
}

enum answer process_has_descriptors(pid_t tgid, struct descriptor_filter filter, size_t count)
{
    enum answer answer = read_stat(tgid);
    (void)filter, (void)count;
    return answer == ANSWER_YES ? answer_of(world.procs[tgid].has_file) : answer;
}

bool handover_find_file(int fd, bool (*visit)(void *arg, const struct handover_file *file),
                        void *arg)
{
    (void)fd;
    FOR_EACH_PROC(proc)
    {
        const struct handover_file file = {.nodeid = LOCK_ST_INO, .opener_tid = proc->pid};
        if (proc->is_opener && visit(arg, &file)) {
            return true;
        }
    }
    return false;
}

bool process_owners_are_forgotten(void)
{
    return world.forgets_owners;
}

WRAP(proc_is_ours, bool, void)
{
    return true;
}

/* ---- a watchdog that never fires, and notices that go nowhere ---- */

bool watchdog_start(struct watchdog *watchdog, uint64_t at_ms)
{
    watchdog->at_ms = at_ms;
    return true;
}

void watchdog_move(struct watchdog *watchdog, uint64_t at_ms)
{
    watchdog->at_ms = at_ms;
}

bool watchdog_has_fired(const struct watchdog *watchdog)
{
    CHECK(world.now_us / MS < watchdog->at_ms); /* No stall is that long. */
    return false;
}

bool watchdog_tie(struct watchdog *watchdog, struct watchdog_tie *tie, pid_t target)
{
    (void)watchdog, (void)target;
    tie->generation = 1;
    return true;
}

void watchdog_untie(struct watchdog *watchdog, struct watchdog_tie *tie)
{
    (void)watchdog;
    tie->generation = 0;
}

void watchdog_stop(struct watchdog *watchdog)
{
    (void)watchdog;
}

void stop_notices_add(struct stop_notices *notices, pid_t pid, struct job_user locker,
                      const char *line)
{
    (void)notices, (void)pid, (void)locker, (void)line;
}

void stop_notices_finish(struct stop_notices *notices)
{
    (void)notices;
}

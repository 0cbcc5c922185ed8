/* SPDX-License-Identifier: Apache-2.0
 *
 * A timer can signal only its own process, and a pipe can signal any group (F_SETOWN, F_SETSIG and O_ASYNC). So the timer
 * kills a child that has the only write end of a pipe. SIGKILL also ends a child that is stopped or frozen.
 *
 * Invariant: no end of the present pipe is closed before watchdog_stop. Before Linux 5.6, each close would signal the
 * owners of all other ends.
 */
#include "fs/mount/jobs/watchdog.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/host/proc.h"
#include "fs/mount/base/timer.h"

#define START_MS 5000 /* a new child must have set its timer by then */

/* The child has no other descriptors. Copies of the supervisor's would outlive the supervisor. */
#define CHILD_CONTROL_FD 0
#define CHILD_PIPE_FD    1

static bool set_timer(timer_t timer, uint64_t at_ms)
{
    const struct itimerspec time = {.it_value = timespec_of((int64_t)at_ms * 1000000)};
    return timer_settime(timer, TIMER_ABSTIME, &time, NULL) == 0;
}

static _Noreturn void run_child(int control, int write_end, uint64_t at_ms)
{
    struct sigevent event = {.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGKILL};
    timer_t timer;
    (void)prctl(PR_SET_NAME, "quorumfs-timer");
    bool is_set = dup2(control, CHILD_CONTROL_FD) >= 0 && dup2(write_end, CHILD_PIPE_FD) >= 0;
    closefrom(CHILD_PIPE_FD + 1);
    is_set = is_set && timer_create(CLOCK_BOOTTIME, &event, &timer) == 0 &&
             set_timer(timer, at_ms) && write(CHILD_CONTROL_FD, "", 1) == 1;
    while (is_set && read(CHILD_CONTROL_FD, &at_ms, sizeof at_ms) == (ssize_t)sizeof at_ms) {
        is_set = set_timer(timer, at_ms);
    }
    _exit(0);
}

/* The supervisor's loop collects the child after its end. */
static bool start_child(struct watchdog *watchdog, uint64_t at_ms)
{
    int controls[2];
    int ends[2];
    char byte = 0;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, controls) != 0) {
        return false;
    }
    if (pipe2(ends, O_CLOEXEC) != 0) {
        (void)close(controls[0]);
        (void)close(controls[1]);
        return false;
    }
    if (fork() == 0) {
        run_child(controls[1], ends[1], at_ms);
    }
    (void)close(controls[1]);
    (void)close(ends[1]);
    *watchdog = (struct watchdog){.generation = watchdog->generation + 1,
                                  .has_child = true,
                                  .control = controls[0],
                                  .source = ends[0],
                                  .at_ms = at_ms};
    if (poll(&(struct pollfd){.fd = controls[0], .events = POLLIN}, 1, START_MS) != 1 ||
        read(controls[0], &byte, 1) != 1) {
        watchdog_stop(watchdog);
    }
    return watchdog->has_child;
}

bool watchdog_start(struct watchdog *watchdog, uint64_t at_ms)
{
    /* A child whose deadline is near might not get the new one in time. */
    uint64_t halfway_ms = clock_boottime_ms() / 2 + at_ms / 2;
    if (watchdog->has_child && watchdog->at_ms >= halfway_ms && !watchdog_has_fired(watchdog)) {
        watchdog_move(watchdog, at_ms);
        return true;
    }
    watchdog_stop(watchdog);
    return start_child(watchdog, at_ms);
}

void watchdog_move(struct watchdog *watchdog, uint64_t at_ms)
{
    if (watchdog->has_child && at_ms != watchdog->at_ms &&
        send(watchdog->control, &at_ms, sizeof at_ms, MSG_DONTWAIT | MSG_NOSIGNAL) > 0) {
        watchdog->at_ms = at_ms;
    }
}

bool watchdog_has_fired(const struct watchdog *watchdog)
{
    return watchdog->has_child && poll(&(struct pollfd){.fd = watchdog->source}, 1, 0) == 1;
}

/* The owner belongs to the open file, so dup(2) would not do. Returns -1 on failure. */
static int take_read_end(struct watchdog *watchdog)
{
    if (watchdog->spares.count > 0) {
        return watchdog->spares.items[--watchdog->spares.count];
    }
    return open(proc_path(PROC_SELF, "fd/%d", watchdog->source).text,
                O_RDONLY | O_NONBLOCK | O_CLOEXEC);
}

bool watchdog_tie(struct watchdog *watchdog, struct watchdog_tie *tie, pid_t target)
{
    if (tie->generation != 0) {
        return true;
    }
    int fd = watchdog->has_child ? take_read_end(watchdog) : -1;
    if (fd < 0) {
        return false;
    }
    *tie = (struct watchdog_tie){.generation = watchdog->generation, .fd = fd};
    /* A spare end still has its last owner, so it must not be armed if F_SETOWN fails. */
    if (fcntl(fd, F_SETOWN, target) != 0 || fcntl(fd, F_SETSIG, SIGKILL) != 0 ||
        fcntl(fd, F_SETFL, O_ASYNC) != 0) {
        watchdog_untie(watchdog, tie);
    }
    return tie->generation != 0;
}

void watchdog_untie(struct watchdog *watchdog, struct watchdog_tie *tie)
{
    if (tie->generation == 0) {
        return;
    }
    (void)fcntl(tie->fd, F_SETFL, 0);
    if (watchdog->has_child && tie->generation == watchdog->generation) {
        ARRAY_APPEND(&watchdog->spares, tie->fd);
    } else {
        (void)close(tie->fd);
    }
    tie->generation = 0;
}

void watchdog_stop(struct watchdog *watchdog)
{
    if (!watchdog->has_child) {
        return;
    }
    for (size_t i = 0; i < watchdog->spares.count; i++) {
        (void)close(watchdog->spares.items[i]);
    }
    ARRAY_DONE(&watchdog->spares);
    (void)close(watchdog->source);
    (void)close(watchdog->control);
    watchdog->has_child = false;
}

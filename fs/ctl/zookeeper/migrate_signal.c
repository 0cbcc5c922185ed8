/* SPDX-License-Identifier: Apache-2.0
 *
 * After a signal, import and export finish the operations in flight, so that their summary is exact. But some waits
 * cannot be canceled: for a frozen server, for the outcome of a write, for a name server, or inside ZooKeeper's library.
 * So the signal also starts a timer that ends the process. That is safe, because both commands can be killed at any time.
 */
#include <limits.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "fs/ctl/zookeeper/migrate.h"

#define GRACE_S   4 /* a healthy server answers in this time, also on a busy host */
#define UNSETTLED (-1)

static const int signals[] = {SIGINT, SIGTERM, SIGHUP};

/* Signal handlers take no argument of ours. */
static struct {
    void (*loop_handler)(int number); /* libuv's, which is the same for all signals */
    timer_t timer;
    atomic_bool is_armed;
    atomic_int code; /* an enum ctl_exit, or UNSETTLED */
    bool prints_json;
    char unfinished[PATH_MAX];
} state = {.code = UNSETTLED};

/* Runs on a thread of its own. */
static void on_timer(union sigval value)
{
    static const char json[] = "{\"complete\": false}\n";

    (void)value;
    if (state.code != UNSETTLED) {
        _exit(state.code);
    }
    (void)rmdir(state.unfinished);
    message_print(LOG_LEVEL_ERROR, NULL,
                  "interrupted during a long wait; the copy is not complete");
    (void)!write(STDOUT_FILENO, json, state.prints_json ? sizeof json - 1 : 0);
    _exit(CTL_FAILED);
}

static void on_signal(int number)
{
    if (!atomic_exchange(&state.is_armed, true)) {
        (void)timer_settime(state.timer, 0, &(struct itimerspec){.it_value.tv_sec = GRACE_S}, NULL);
    }
    state.loop_handler(number);
}

void migrate_signal_catch(struct ctl *ctl)
{
    struct sigevent event = {.sigev_notify = SIGEV_THREAD, .sigev_notify_function = on_timer};

    if (timer_create(CLOCK_MONOTONIC, &event, &state.timer) != 0) {
        return; /* A signal then kills the process at once. */
    }
    state.prints_json = ctl->json;
    ctl_catch_signals(ctl);
    for (size_t i = 0; i < sizeof signals / sizeof signals[0]; i++) {
        struct sigaction action;
        (void)sigaction(signals[i], NULL, &action);
        state.loop_handler = action.sa_handler;
        action.sa_handler = on_signal;
        (void)sigaction(signals[i], &action, NULL);
    }
}

void migrate_signal_settle(enum ctl_exit code)
{
    (void)fflush(stdout);
    state.code = (int)code;
}

void migrate_signal_remove(const char *dir)
{
    (void)snprintf(state.unfinished, sizeof state.unfinished, "%s/version-2", dir);
}

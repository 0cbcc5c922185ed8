/* SPDX-License-Identifier: Apache-2.0
 *
 * The launcher: the process that the user started. It forks the keeper and communicates with it through signals and a
 * page of shared memory. While the keeper runs, the launcher waits only for signals.
 */
#include "fs/ctl/launcher.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "common/clock.h"
#include "fs/ctl/family.h"

#define WAIT_MS_MAX 3600000u /* longest wait for a signal */
#define REAP_MS     100u     /* longest wait for SIGCHLD before the family is killed again */

#define END_SESSION_MS 3000u /* time to reach the ensemble and close the session */

/* How a keeper ended. */
struct outcome {
    int status; /* the keeper's status from waitpid */
    bool frozen;
};

sigset_t launcher_signals(void)
{
    static const int numbers[] = LAUNCHER_SIGNALS;
    sigset_t set;

    (void)sigemptyset(&set);
    for (size_t i = 0; i < LAUNCHER_SIGNALS_COUNT; i++) {
        (void)sigaddset(&set, numbers[i]);
    }
    (void)sigaddset(&set, SIGCHLD);
    return set;
}

/* Waits for a signal of `set`, which must be blocked. 0: none came before `until_ms` (CLOCK_BOOTTIME). */
static int next_signal(const sigset_t *set, uint64_t until_ms)
{
    uint64_t now_ms = clock_boottime_ms();
    uint64_t wait_ms = until_ms > now_ms ? until_ms - now_ms : 0;

    wait_ms = wait_ms < WAIT_MS_MAX ? wait_ms : WAIT_MS_MAX;
    const struct timespec wait = {.tv_sec = (time_t)(wait_ms / 1000u),
                                  .tv_nsec = (long)(wait_ms % 1000u) * 1000000};
    int number = sigtimedwait(set, NULL, &wait);
    return number > 0 ? number : 0;
}

/* Forwards signals until the keeper has ended. Kills a frozen keeper. */
static struct outcome supervise_keeper(const struct launcher *launcher, pid_t keeper)
{
    const sigset_t set = launcher_signals();
    struct outcome outcome = {0};

    for (;;) {
        int number = next_signal(&set, atomic_load(&launcher->shared->kill_at_ms));
        if (waitpid(keeper, &outcome.status, WNOHANG) == keeper) {
            return outcome;
        }
        if (clock_boottime_ms() >= atomic_load(&launcher->shared->kill_at_ms)) {
            outcome.frozen = true;
            number = SIGKILL;
        }
        if (number != 0 && number != SIGCHLD) {
            (void)kill(keeper, number);
        }
    }
}

/* Kills the processes that a dead keeper left behind. */
static void end_program(const struct launcher *launcher, struct family *family)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    family->head = atomic_load(&launcher->shared->program);
    family_kill(family);
    while (!family->is_empty) {
        (void)next_signal(&set, clock_boottime_ms() + REAP_MS);
        family_kill(family);
    }
    launcher_take_terminal(launcher, family->head);
}

static void on_state(void *arg, enum client_state state)
{
    enum client_state *seen = arg;
    *seen = state;
}

static void on_timer(uv_timer_t *timer)
{
    bool *over = timer->data;
    *over = true;
}

/* Ends the session of a keeper that is gone. If that fails, the session ends at its timeout. */
static void end_session(struct ctl *ctl, const struct launcher *launcher)
{
    const struct client_key key = launcher->shared->key;
    enum client_state seen = CLIENT_CONNECTING;
    const struct client_options options = {
        .session = true, .resume = &key, .state = on_state, .arg = &seen};
    struct client_status status = {.stale_since_ms = 1};
    uv_timer_t timer;
    bool over = false;

    if (key.session == 0 || !ctl_connect_as(ctl, &options)) {
        return;
    }
    (void)uv_timer_init(&ctl->loop, &timer);
    timer.data = &over;
    (void)uv_timer_start(&timer, on_timer, END_SESSION_MS, /* repeat */ 0);
    while (!over && seen != CLIENT_LOST && status.stale_since_ms != 0) {
        (void)uv_run(&ctl->loop, UV_RUN_ONCE);
        client_status(ctl->client, &status);
    }
    uv_close((uv_handle_t *)&timer, NULL);
    ctl_close(ctl);
}

static enum ctl_exit exit_code_of(struct ctl *ctl, const struct launcher *launcher,
                                  const struct outcome *outcome, struct family *family)
{
    const char *name = ctl->command->name;

    if (!outcome->frozen && WIFEXITED(outcome->status)) {
        return (enum ctl_exit)WEXITSTATUS(outcome->status);
    }
    end_program(launcher, family);
    if (outcome->frozen) {
        (void)fprintf(stderr, "quorumctl: %s: lost: its process quorum-keeper was frozen; %s\n",
                      name, "the program was terminated");
        atomic_store(&launcher->shared->lost, true);
        end_session(ctl, launcher);
        return CTL_LOST;
    }
    (void)fprintf(stderr, "quorumctl: %s: its process quorum-keeper was killed (signal %d); %s\n",
                  name, WTERMSIG(outcome->status),
                  family->head != 0 ? "the program was terminated" : "the program was not started");
    end_session(ctl, launcher);
    return CTL_BROKEN;
}

/* Creates the pipe and forks the keeper. Returns as fork does. */
static pid_t fork_keeper(struct launcher *launcher, int *out_alive_end)
{
    int ends[2] = {-1, -1};

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -1;
    }
    atomic_store(&launcher->shared->kill_at_ms, UINT64_MAX);
    atomic_store(&launcher->shared->program, 0);
    atomic_store(&launcher->shared->lost, false);
    launcher->shared->key = (struct client_key){0};
    pid_t keeper = fork();
    if (keeper == 0) {
        (void)close(ends[1]);
        (void)setpgid(0, 0); /* The keeper must not read what is typed at the terminal. */
        launcher->alive = ends[0];
        return 0;
    }
    (void)close(ends[0]);
    if (keeper < 0) {
        (void)close(ends[1]);
        return -1;
    }
    *out_alive_end = ends[1];
    return keeper;
}

static void launcher_init(struct launcher *launcher)
{
    sigset_t blocked = launcher_signals();
    struct sigaction pipe_action;

    launcher->pid = getpid();
    launcher->group = getpgrp();
    launcher->has_terminal = tcgetpgrp(STDIN_FILENO) == launcher->group;
    launcher->ignores_pipe =
        sigaction(SIGPIPE, NULL, &pipe_action) == 0 && pipe_action.sa_handler == SIG_IGN;
    (void)signal(SIGCHLD, SIG_DFL);
    /* Block SIGTTOU, so that launcher and keeper can take the terminal and write from the background. */
    (void)sigaddset(&blocked, SIGTTOU);
    (void)sigprocmask(SIG_BLOCK, &blocked, &launcher->mask);
}

enum ctl_exit launcher_run(struct ctl *ctl, launcher_keeper_fn *keep, void *arg, bool again)
{
    struct launcher launcher = {.alive = -1};
    struct family family;
    enum ctl_exit code = CTL_BROKEN;

    launcher.shared = mmap(NULL, sizeof *launcher.shared, PROT_READ | PROT_WRITE,
                           MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    if (launcher.shared == MAP_FAILED) {
        return ctl_fail(ctl, NULL, err_from_errno(errno));
    }
    launcher_init(&launcher);
    family_begin(&family);
    do {
        int alive_end = -1;
        pid_t keeper = fork_keeper(&launcher, &alive_end);
        if (keeper == 0) {
            return keep(&launcher, arg);
        }
        if (keeper < 0) {
            (void)fprintf(stderr, "quorumctl: %s: fork: %s\n", ctl->command->name, strerror(errno));
            return CTL_BROKEN;
        }
        struct outcome outcome = supervise_keeper(&launcher, keeper);
        code = exit_code_of(ctl, &launcher, &outcome, &family);
        (void)close(alive_end);
    } while (again && atomic_load(&launcher.shared->lost));
    return code;
}

void launcher_take_terminal(const struct launcher *launcher, pid_t program)
{
    if (program != 0 && tcgetpgrp(STDIN_FILENO) == program) {
        (void)tcsetpgrp(STDIN_FILENO, launcher->group);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See runner.h.
 *
 * Invariants:
 *   1. The runner keeps all signals blocked, so it runs none of quorumctl's handlers.
 *   2. Once the shell exists, the runner has no descriptor. So it keeps no lock or connection of a killed quorumctl.
 *
 * The runner has the process name quorum-runner.
 */
#include "fs/ctl/core/local/runner.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/disk.h"
#include "fs/ctl/core/ctl.h"
#include "fs/ctl/core/local/descendants.h"

#define NAME "quorum-runner"
/* Not SIGTERM: that also comes to all processes of a group or a unit, and quorumctl may then let the command finish. */
#define END_SIGNAL SIGRTMIN

/* One start of a runner. */
struct start {
    const struct runner *runner;
    pid_t caller;
    int errors; /* the pipe for the errno of a failed start; -1 for a probe */
};

/* Reports errno. */
static _Noreturn void fail(const struct start *start, const char *what)
{
    int error = errno;

    if (start->errors >= 0) {
        (void)!write(start->errors, &error, sizeof error);
    } else {
        (void)dprintf(STDERR_FILENO, "%s: %s\n", what, strerror(error));
    }
    _exit(CTL_NOT_RUN);
}

static void die_with(pid_t parent, int number)
{
    (void)prctl(PR_SET_PDEATHSIG, number);
    if (getppid() != parent) {
        _exit(CTL_BROKEN); /* The parent died before the prctl. */
    }
}

/* ---- the shell ---- */

static void set_descriptors(const struct start *start)
{
    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        (void)dup2(start->runner->outputs[fd - 1], fd);
        (void)fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK);
    }
    if (start->runner->kind == RUNNER_PROBE) {
        closefrom(STDERR_FILENO + 1);
    }
    (void)close(STDIN_FILENO);
    if (open("/dev/null", O_RDONLY) != STDIN_FILENO) {
        fail(start, "/dev/null");
    }
}

static const struct start *starting; /* only in the process that becomes the shell */

/* A death would count as the command's verdict. */
static void fail_without_memory(void)
{
    errno = ENOMEM;
    fail(starting, "/bin/sh");
}

static _Noreturn void become_shell(const struct start *start)
{
    const struct runner *runner = start->runner;
    sigset_t none;

    starting = start;
    memory_set_end(fail_without_memory);
    for (int number = 1; number < SIGRTMIN; number++) {
        (void)signal(number, SIG_DFL);
    }
    (void)unsetenv("NOTIFY_SOCKET"); /* The command must not speak for our unit. */
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    if (runner->enter == NULL || runner->enter(runner->arg)) {
        (void)execl("/bin/sh", "/bin/sh", "-c", runner->command, (char *)NULL);
    }
    fail(start, "/bin/sh");
}

static void start_shell(const struct start *start, struct family *family)
{
    pid_t parent = getpid();

    family->program = fork();
    if (family->program < 0) {
        fail(start, "fork");
    }
    /* Both processes make this call, because either may come first. */
    if (!family->shares_group) {
        (void)setpgid(family->program, 0);
    }
    if (family->program == 0) {
        die_with(parent, SIGKILL);
        become_shell(start);
    }
}

/* ---- the runner ---- */

/* Returns true if the command has ended, and false after END_SIGNAL. */
static bool await_command(const struct start *start, struct family *family)
{
    sigset_t all;
    siginfo_t info;

    (void)sigfillset(&all);
    while (!family->ended) {
        int number = sigwaitinfo(&all, &info);
        if (number == END_SIGNAL) {
            return false;
        }
        /* The shell's `kill $PPID` is meant for quorumctl. */
        if (number > 0 && info.si_code == SI_USER && info.si_pid == family->program &&
            start->runner->kind == RUNNER_ACTION && getppid() == start->caller) {
            (void)kill(start->caller, number);
        }
        family_reap(family);
    }
    return true;
}

static void end_command(struct family *family, uint64_t term_ms)
{
    uint64_t kill_at_ms = clock_boottime_ms() + term_ms;

    family_terminate(family);
    while (!family->is_empty) {
        family_pause(family);
        if (clock_boottime_ms() >= kill_at_ms) {
            family_kill(family);
        }
    }
}

static _Noreturn void become_runner(const struct start *start)
{
    bool is_probe = start->runner->kind == RUNNER_PROBE;
    struct family family;

    (void)prctl(PR_SET_NAME, NAME);
    set_descriptors(start);
    if (is_probe) {
        die_with(start->caller, END_SIGNAL);
        (void)setsid(); /* The terminal belongs to the program. */
        family_begin(&family);
    } else {
        family_begin_in_same_group(&family);
    }
    start_shell(start, &family);
    closefrom(0);
    bool has_ended = await_command(start, &family);
    if (!family.is_empty && (is_probe || !has_ended)) {
        end_command(&family, is_probe ? RUNNER_PROBE_TERM_MS : RUNNER_ACTION_TERM_MS);
    }
    _exit(family_code(&family));
}

/* ---- the caller ---- */

static pid_t fork_runner(const struct runner *runner, int errors)
{
    const struct start start = {.runner = runner, .caller = getpid(), .errors = errors};
    sigset_t all;
    sigset_t before;

    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    pid_t child = fork();
    if (child == 0) {
        become_runner(&start);
    }
    int error = errno;
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    errno = error;
    return child;
}

pid_t runner_start(const struct runner *runner)
{
    int ends[2];
    int error = 0;

    if (runner->kind == RUNNER_PROBE) {
        return fork_runner(runner, /* errors */ -1);
    }
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return -1;
    }
    AUTO_CLOSE int errors = ends[0];
    pid_t child = fork_runner(runner, ends[1]);
    (void)disk_close(ends[1], 0);
    if (child < 0 || TEMP_FAILURE_RETRY(read(errors, &error, sizeof error)) <= 0) {
        return child;
    }
    (void)TEMP_FAILURE_RETRY(waitpid(child, NULL, 0));
    errno = error;
    return -1;
}

void runner_end(pid_t runner)
{
    (void)kill(runner, END_SIGNAL);
    (void)kill(runner, SIGCONT);
}

void runner_keep_tail(void *tail, size_t tail_bytes, size_t *tail_len, const void *bytes,
                      size_t len)
{
    size_t added = MIN(len, tail_bytes);
    size_t kept = MIN(*tail_len, tail_bytes - added);

    memmove(tail, (char *)tail + *tail_len - kept, kept);
    memcpy((char *)tail + kept, (const char *)bytes + len - added, added);
    *tail_len = kept + added;
}

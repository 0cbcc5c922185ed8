/* SPDX-License-Identifier: Apache-2.0
 *
 * Forks and execs the program; the child reports a failed exec through a pipe. See program.h.
 */
#include "fs/ctl/program.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

/* Resets our handlers. Signals that were ignored at the start stay ignored. */
static void reset_signals(const struct launcher *launcher)
{
    static const int numbers[] = LAUNCHER_SIGNALS;

    for (size_t i = 0; i < LAUNCHER_SIGNALS_COUNT; i++) {
        struct sigaction action;
        if (sigaction(numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN) {
            (void)signal(numbers[i], SIG_DFL);
        }
    }
    (void)signal(SIGCHLD, SIG_DFL);
    if (!launcher->ignores_pipe) {
        (void)signal(SIGPIPE, SIG_DFL); /* fs/client ignores it. */
    }
    (void)sigprocmask(SIG_SETMASK, &launcher->mask, NULL);
}

/* Runs in the child. May call only functions that are safe between fork and exec. */
static void exec_program(const struct launcher *launcher, char *const *arguments, pid_t keeper,
                         int error_pipe)
{
    (void)setpgid(0, 0);
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (getppid() != keeper) {
        _exit(CTL_BROKEN); /* The keeper died before the prctl. */
    }
    if (launcher->has_terminal) {
        (void)tcsetpgrp(STDIN_FILENO, getpid());
    }
    reset_signals(launcher);
    (void)execvp(arguments[0], arguments);
    int error = errno;
    (void)!write(error_pipe, &error, sizeof error);
    _exit(CTL_NOT_RUN);
}

/* Returns the errno of a failed exec; 0: success. */
static int read_error(int error_pipe)
{
    int error = 0;
    ssize_t len = 0;

    do {
        len = read(error_pipe, &error, sizeof error);
    } while (len < 0 && errno == EINTR);
    return len == (ssize_t)sizeof error ? error : 0;
}

enum ctl_exit program_start(const struct ctl *ctl, const struct launcher *launcher,
                            char *const *arguments, pid_t *out)
{
    int ends[2] = {-1, -1};
    sigset_t all;
    sigset_t before;
    pid_t keeper = getpid();
    int error = 0;

    if (pipe2(ends, O_CLOEXEC) != 0) {
        return ctl_fail(ctl, arguments[0], err_from_errno(errno));
    }
    /* Block signals, so that the child runs none of our handlers before the exec. */
    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &before);
    pid_t program = fork();
    if (program == 0) {
        exec_program(launcher, arguments, keeper, ends[1]);
    }
    error = program < 0 ? errno : 0;
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    (void)close(ends[1]);
    bool forked = program > 0;
    if (forked) {
        error = read_error(ends[0]);
    }
    (void)close(ends[0]);
    if (error == 0) {
        *out = program;
        return CTL_OK;
    }
    if (forked) {
        (void)waitpid(program, NULL, 0);
        launcher_take_terminal(launcher, program);
    }
    (void)fprintf(stderr, "quorumctl: %s: %s: %s\n", ctl->command->name, arguments[0],
                  strerror(error));
    if (!forked) {
        return CTL_BROKEN;
    }
    return error == ENOENT || error == ENOTDIR ? CTL_NOT_FOUND : CTL_NOT_RUN;
}

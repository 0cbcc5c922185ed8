/* SPDX-License-Identifier: Apache-2.0
 *
 * See probe.h. The probe keeps all signals blocked, so it runs none of the keeper's handlers.
 */
#include "fs/ctl/run/probe.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "fs/ctl/core/ctl.h"
#include "fs/ctl/run/descendants.h"

#define NAME    "quorum-probe"
#define TERM_MS 200u /* between SIGTERM and SIGKILL; sudo can pass on only the first */

static _Noreturn void fail(const char *what)
{
    perror(what);
    _exit(CTL_NOT_RUN);
}

static void die_with(pid_t parent, int number)
{
    (void)prctl(PR_SET_PDEATHSIG, number);
    if (getppid() != parent) {
        _exit(CTL_BROKEN); /* The parent died before the prctl. */
    }
}

static _Noreturn void become_shell(const char *command)
{
    sigset_t none;

    (void)setpgid(0, 0);
    for (int number = 1; number < SIGRTMIN; number++) {
        (void)signal(number, SIG_DFL);
    }
    (void)unsetenv("NOTIFY_SOCKET"); /* The command must not speak for our unit. */
    (void)sigemptyset(&none);
    (void)sigprocmask(SIG_SETMASK, &none, NULL);
    (void)execl("/bin/sh", "/bin/sh", "-c", command, (char *)NULL);
    fail("/bin/sh");
}

/* Waits until the command has ended, or SIGTERM arrives. */
static void await_command(struct family *family)
{
    sigset_t set;

    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGTERM);
    while (!family->ended && sigwaitinfo(&set, NULL) != SIGTERM) {
        family_reap(family);
    }
}

static void end_command(struct family *family)
{
    uint64_t kill_at_ms = clock_boottime_ms() + TERM_MS;

    (void)kill(-family->program, SIGTERM);
    while (!family->is_empty) {
        if (clock_boottime_ms() >= kill_at_ms) {
            family_kill(family);
        }
        family_pause(family);
    }
}

static _Noreturn void become_probe(const char *command, int output)
{
    struct family family;
    pid_t probe = getpid();

    (void)prctl(PR_SET_NAME, NAME);
    (void)setsid(); /* The terminal belongs to the program. */
    (void)dup2(output, STDOUT_FILENO);
    (void)dup2(output, STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    (void)close(STDIN_FILENO);
    if (open("/dev/null", O_RDONLY) != STDIN_FILENO) {
        fail("/dev/null");
    }
    family_begin(&family);
    family.program = fork();
    if (family.program < 0) {
        fail("fork");
    }
    if (family.program == 0) {
        die_with(probe, SIGKILL);
        become_shell(command);
    }
    (void)setpgid(family.program, 0); /* SIGTERM may come before the shell's own call. */
    await_command(&family);
    if (!family.is_empty) {
        end_command(&family);
    }
    _exit(family_code(&family));
}

pid_t probe_start(const char *command, int output)
{
    sigset_t all;
    sigset_t before;
    pid_t keeper = getpid();

    (void)sigfillset(&all);
    (void)sigprocmask(SIG_SETMASK, &all, &before);
    pid_t probe = fork();
    if (probe == 0) {
        die_with(keeper, SIGTERM);
        become_probe(command, output);
    }
    int error = errno;
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    errno = error;
    return probe;
}

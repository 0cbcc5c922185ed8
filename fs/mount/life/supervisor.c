/* SPDX-License-Identifier: Apache-2.0
 *
 * Supervises the serving process. To restart that process, the supervisor execs the whole program. So both processes run
 * the new binary after an upgrade. The supervisor keeps its pid, so systemd sees one uninterrupted service. State that must
 * survive the exec is in the environment.
 */
#include "fs/mount/life/supervisor.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/logging.h"
#include "common/host/resident.h"
#include "common/host/systemd.h"
#include "fs/mount/base/handover.h"
#include "fs/mount/base/process.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/inject/injector.h"
#include "fs/mount/jobs/stopper.h"
#include "fs/mount/kernel/mountpoint.h"
#include "fs/mount/life/changed_file.h"

/* This environment variable holds the failure count, the descriptors of the shared memory and the device,
 * lacks_resend, and the number of stopped jobs. */
#define VARIABLE       "QUORUMFS_HOLDER"
#define TRIAL_VARIABLE "QUORUMFS_TRIAL"
#define ROOT_VARIABLE  "QUORUMFS_TRIAL_ROOT"
/* Only for 0.12.0: its supervisor appends this argument for a trial. */
#define TRIAL_ARGUMENT "--version"
#define TRIAL_S_MAX    30u /* a trial that hangs is killed */
#define FAILURES_MAX   10u /* consecutive kills after which the supervisor gives up */
/* After this many kills the supervisor drops the FUSE connection, because a resent request might be causing the crashes. */
#define ADOPTIONS_MAX 5u
#define RESTART_CODE  33     /* exit code that asks for a restart */
#define STEADY_MS     60000u /* the failure count is reset after serving for this long */
#define PAUSE_MS      100u   /* base pause before a restart; each earlier failure doubles it */
#define PAUSE_MS_MAX  30000u
#define STUCK_MS      1000 /* interval between checks for a stuck process */
#define STATUS_BYTES  256u /* of a MESSAGE_STATUS; enough for one line of systemctl */

/* The bytes that the serving process sends to the supervisor. */
enum message {
    MESSAGE_NEXT, /* the first says "ready" and carries the device; each further one asks for a trial */
    MESSAGE_LACKS_RESEND,
    MESSAGE_STATUS, /* a text for systemd follows, which listens only to the supervisor */
};

static struct {
    int argc;
    char **argv;
    char program[PATH_MAX];
    int dir;            /* working directory, for relative paths on the command line */
    bool has_restarted; /* this program was started by the exec of a supervisor */
    bool is_trial;
    unsigned failures; /* consecutive failures before this start */
    int ends[2];       /* socket pair for messages, and for the results of trials */
    int memory;
    int device;
    bool lacks_resend;     /* the requests that a killed process has read would never be answered */
    uint64_t stopped_jobs; /* before this start */
    char status[STATUS_BYTES]; /* the last MESSAGE_STATUS that was sent */
} supervisor = {.dir = -1, .memory = -1, .device = -1};

static struct stopper stopper;

static void keep_over_exec(int fd, bool keep)
{
    if (fd >= 0) {
        (void)fcntl(fd, F_SETFD, keep ? 0 : FD_CLOEXEC);
    }
}

int supervisor_prepare(int argc, char **argv)
{
    ssize_t len = readlink("/proc/self/exe", supervisor.program, sizeof supervisor.program - 1);
    char *state = getenv(VARIABLE);
    supervisor.program[len > 0 ? len : 0] = '\0';
    char *deleted = strstr(supervisor.program, SUPERVISOR_DELETED);
    if (deleted != NULL) {
        *deleted = '\0';
    }
    const char *trial = getenv(TRIAL_VARIABLE);
    supervisor.is_trial = trial != NULL;
    bool has_extra_argument = trial != NULL && strcmp(argv[argc - 1], TRIAL_ARGUMENT) == 0;
    supervisor.argc = has_extra_argument ? argc - 1 : argc;
    supervisor.argv = argv;
    supervisor.dir = open(".", O_PATH | O_DIRECTORY | O_CLOEXEC);
    supervisor.has_restarted = state != NULL;
    if (state != NULL) {
        supervisor.failures = (unsigned)strtoul(state, &state, 10);
        supervisor.memory = (int)strtoul(state, &state, 10);
        supervisor.device = (int)strtoul(state, &state, 10);
        supervisor.lacks_resend = strtoul(state, &state, 10) != 0;
        supervisor.stopped_jobs = strtoull(state, &state, 10);
    }
    keep_over_exec(supervisor.memory, false);
    keep_over_exec(supervisor.device, false);
    (void)unsetenv(VARIABLE);
    return supervisor.argc;
}

bool supervisor_is_trial(void)
{
    return supervisor.is_trial;
}

const char *supervisor_trial_root(void)
{
    const char *root = getenv(ROOT_VARIABLE);
    return root != NULL ? root : "";
}

int supervisor_memory(void)
{
    return supervisor.memory;
}

int supervisor_device(void)
{
    return supervisor.device;
}

struct job_table *supervisor_jobs(void)
{
    return stopper.table;
}

bool supervisor_has_restarted(void)
{
    return supervisor.has_restarted;
}

static sigset_t ending_signals(void)
{
    sigset_t set;
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGTERM);
    (void)sigaddset(&set, SIGINT);
    return set;
}

/* The supervisor blocks these signals, and they stay blocked across exec. So a signal stays pending until supervisor_wait
 * handles it. */
static sigset_t watched_signals(void)
{
    sigset_t set = ending_signals();
    (void)sigaddset(&set, SIGCHLD);
    (void)sigaddset(&set, SIGHUP);
    return set;
}

/* The serving process keeps a pidfd for each writer of each open file, and the supervisor a pipe for each job. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

pid_t supervisor_fork(void)
{
    const sigset_t set = watched_signals();
    supervisor.memory = supervisor.memory < 0 ? handover_create() : supervisor.memory;
    stopper.table = job_table_new();
    raise_descriptor_limit();
    if (supervisor.memory < 0 || stopper.table == NULL ||
        socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, supervisor.ends) != 0 ||
        sigprocmask(SIG_BLOCK, &set, NULL) != 0) {
        return -1;
    }
    stopper.table->stopped_jobs = supervisor.stopped_jobs;
    stopper.table->handover_fd = supervisor.memory;
    pid_t pid = fork();
    (void)close(supervisor.ends[pid == 0 ? 0 : 1]);
    resident_keep_code();
    if (pid == 0) {
        (void)prctl(PR_SET_NAME, "quorumfs");
        (void)signal(SIGHUP, SIG_IGN); /* Ignore SIGHUP until life.c installs its handler. */
        (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
    } else {
        /* Rename the supervisor, so that `killall quorumfs` hits only the serving process. */
        (void)prctl(PR_SET_NAME, SUPERVISOR_NAME);
        (void)signal(SIGPIPE, SIG_IGN); /* The reader of the log may be gone. */
    }
    return pid;
}

static void send_message(enum message message)
{
    (void)send(supervisor.ends[1], &(char){(char)message}, 1, MSG_NOSIGNAL);
}

void supervisor_serving(int device, bool can_resend)
{
    if (!can_resend) {
        send_message(MESSAGE_LACKS_RESEND);
    }
    if (!injector_send(supervisor.ends[1], device)) {
        send_message(MESSAGE_NEXT);
    }
}

void supervisor_show_status(const char *state, const char *detail)
{
    char message[STATUS_BYTES] = {MESSAGE_STATUS};
    (void)snprintf(message + 1, sizeof message - 1, "%s %s", state, detail);
    if (strcmp(message, supervisor.status) != 0 &&
        send(supervisor.ends[1], message, strlen(message), MSG_NOSIGNAL | MSG_DONTWAIT) > 0) {
        memcpy(supervisor.status, message, sizeof message);
    }
}

bool supervisor_trial_begin(void)
{
    return send(supervisor.ends[1], "", 1, MSG_NOSIGNAL) == 1;
}

enum supervisor_trial supervisor_trial_result(void)
{
    char has_passed = 0;
    if (recv(supervisor.ends[1], &has_passed, 1, MSG_DONTWAIT) < 0 && errno == EAGAIN) {
        return SUPERVISOR_TRIAL_RUNS;
    }
    return has_passed != 0 ? SUPERVISOR_TRIAL_PASSED : SUPERVISOR_TRIAL_FAILED;
}

void supervisor_restart(void)
{
    /* The poll reports POLLHUP if no supervisor is left to restart this process. */
    struct pollfd end = {.fd = supervisor.ends[1]};
    if (poll(&end, 1, 0) == 0) {
        _exit(RESTART_CODE);
    }
}

/* ---- in the supervisor ---- */

struct watch {
    pid_t pid;
    pid_t trial; /* the running trial, or 0 */
    int signals;
    bool asked_to_end;
    bool is_ending; /* the serving process had died at the last check */
    bool is_stuck;
    uint64_t checked_ms; /* time of that check (CLOCK_MONOTONIC) */
    uint64_t served_ms;  /* when serving began (CLOCK_MONOTONIC); 0 until then */
};

static _Noreturn void exec_trial(void)
{
    const sigset_t set = ending_signals();
    (void)sigprocmask(SIG_UNBLOCK, &set, NULL);
    (void)alarm(TRIAL_S_MAX);
    char root[SHORT_PATH_BYTES_MAX + 1];
    handover_read_root(supervisor.memory, root);
    if (setenv(ROOT_VARIABLE, root, /* overwrite */ 1) == 0 &&
        setenv(TRIAL_VARIABLE, "1", /* overwrite */ 1) == 0 &&
        (supervisor.dir < 0 || fchdir(supervisor.dir) == 0)) {
        (void)execv(supervisor.program, supervisor.argv);
    }
    log_warn("trial", "failed", "program=%s reason=\"%s\"", supervisor.program, strerror(errno));
    _exit(1);
}

static void end_trial(struct watch *watch, bool has_passed)
{
    const char byte = has_passed ? 1 : 0;
    watch->trial = 0;
    (void)send(supervisor.ends[0], &byte, 1, MSG_NOSIGNAL);
}

static void begin_trial(struct watch *watch)
{
    watch->trial = fork();
    if (watch->trial == 0) {
        exec_trial();
    } else if (watch->trial < 0) {
        end_trial(watch, false /* has_passed */);
    }
}

/* Handles one signal. True if the serving process has ended; *out_status is then its status. */
static bool on_signals(struct watch *watch, int *out_status)
{
    struct signalfd_siginfo info;
    if (read(watch->signals, &info, sizeof info) != (ssize_t)sizeof info) {
        return false;
    }
    if (info.ssi_signo == SIGCHLD) {
        bool has_ended = false;
        int status = 0;
        pid_t pid = 0;
        /* This loop also reaps earlier child processes that were stuck. */
        while ((pid = waitpid(-1, &status, WNOHANG)) > 0) {
            has_ended = has_ended || pid == watch->pid;
            *out_status = pid == watch->pid ? status : *out_status;
            if (pid == watch->trial) {
                end_trial(watch, WIFEXITED(status) && WEXITSTATUS(status) == 0);
            }
        }
        return has_ended;
    }
    watch->asked_to_end = watch->asked_to_end || info.ssi_signo != SIGHUP;
    (void)kill(watch->pid, (int)info.ssi_signo);
    if (info.ssi_signo == SIGHUP) {
        changed_file_report(supervisor.dir, supervisor.argc, supervisor.argv);
    }
    return false;
}

static void take_device(int device)
{
    if (supervisor.device >= 0) {
        (void)close(supervisor.device);
    }
    supervisor.device = device;
}

/* True if the serving process was killed or has crashed, but cannot finish exiting. The supervisor then gets no SIGCHLD.
 * The cause is a thread whose invalidation waits for the answer to a request. Only the next serving process can send this
 * answer. A slow core dump looks the same, and need not hold up the mount either. */
static bool is_stuck(struct watch *watch)
{
    bool was_ending = watch->is_ending;
    if (clock_monotonic_ms() - watch->checked_ms < STUCK_MS) {
        return false;
    }
    watch->checked_ms = clock_monotonic_ms();
    /* A doubt counts as no, because two processes must never serve one mount. */
    watch->is_ending = process_has_died(watch->pid) == ANSWER_YES;
    watch->is_stuck = was_ending && watch->is_ending;
    return watch->is_stuck;
}

/* Handles one message of the serving process. Returns false at the end of the file. */
static bool on_message(struct watch *watch)
{
    char message[STATUS_BYTES] = "";
    if (recv(supervisor.ends[0], message, sizeof message - 1, MSG_PEEK) < 1) {
        return false;
    }
    int device = injector_receive(supervisor.ends[0]);
    if (message[0] == MESSAGE_STATUS) {
        systemd_show_status(message + 1);
    } else if (message[0] == MESSAGE_LACKS_RESEND) {
        supervisor.lacks_resend = true;
    } else if (watch->served_ms == 0) {
        take_device(device);
        watch->served_ms = clock_monotonic_ms();
        systemd_notify("READY=1");
    } else {
        begin_trial(watch);
    }
    return true;
}

/* Waits for the serving process to end and returns its status. */
static int wait_for_end(struct watch *watch)
{
    struct pollfd fds[] = {{.fd = watch->signals, .events = POLLIN},
                           {.fd = supervisor.ends[0], .events = POLLIN},
                           {.fd = stopper.table->wake_fd, .events = POLLIN}};
    for (;;) {
        int status = 0;
        int ready = poll(fds, 3, stopper_step(&stopper, STUCK_MS));
        if (ready == 0 && is_stuck(watch)) {
            return SIGKILL; /* a wait(2) status that means "killed by SIGKILL" */
        }
        if (ready <= 0) {
            continue;
        }
        if (fds[1].revents != 0 && !on_message(watch)) {
            fds[1].fd = -1;
        }
        if (fds[0].revents != 0 && on_signals(watch, &status)) {
            return status;
        }
    }
}

/* Waits before a restart. Returns false if SIGTERM or SIGINT arrives. */
static bool pause_before(unsigned failures)
{
    const sigset_t set = ending_signals();
    uint64_t ms = failures == 0 ? 0 : (uint64_t)PAUSE_MS << (failures < 16 ? failures : 16);
    ms = ms < PAUSE_MS_MAX ? ms : PAUSE_MS_MAX;
    const struct timespec time = timespec_of((int64_t)ms * 1000000);
    return ms == 0 || sigtimedwait(&set, NULL, &time) < 0;
}

/* Execs the installed program or, if that is missing, the running one. Returns only on failure. */
static void restart(unsigned failures)
{
    char text[80];
    (void)snprintf(text, sizeof text, "%u %d %d %d %llu", failures, supervisor.memory,
                   supervisor.device, supervisor.lacks_resend,
                   (unsigned long long)stopper.table->stopped_jobs);
    keep_over_exec(supervisor.memory, true);
    keep_over_exec(supervisor.device, true);
    if (setenv(VARIABLE, text, /* overwrite */ 1) == 0 &&
        (supervisor.dir < 0 || fchdir(supervisor.dir) == 0)) {
        (void)execv(supervisor.program, supervisor.argv);
        (void)execv("/proc/self/exe", supervisor.argv);
    }
    log_error("holder", "failed", "program=%s error=%s", supervisor.program, strerror(errno));
}

/* Returns true if the program has to be restarted. The FUSE device stays open if the next process will take it over.
 * Otherwise this function closes the device, which kills the mount. */
static bool needs_restart(const struct watch *watch, bool may_take_over, const char *mountpoint)
{
    bool has_begun = watch->served_ms != 0 || supervisor.has_restarted;
    bool is_taken_over = has_begun && may_take_over && !watch->asked_to_end &&
                         supervisor.device >= 0 && supervisor.failures < ADOPTIONS_MAX;
    if (is_taken_over) {
        return true;
    }
    take_device(-1);
    if (watch->is_stuck) {
        /* Closing our descriptor has not ended the connection, because the stuck process still has the device open. */
        mountpoint_abort(mountpoint, mountpoint_minor(mountpoint));
    }
    if (watch->asked_to_end) {
        mountpoint_detach_dead(mountpoint);
    }
    return has_begun && !watch->asked_to_end && mountpoint_is_dead(mountpoint);
}

static void log_restart(const struct watch *watch, int status, const char *mountpoint)
{
    if (watch->is_stuck) {
        log_warn("holder", "mount_again", "mountpoint=%s reason=\"%s\"", mountpoint,
                 "the program was killed or has crashed, and has not exited yet");
    } else if (WIFSIGNALED(status)) {
        log_warn("holder", "mount_again", "mountpoint=%s signal=%d", mountpoint, WTERMSIG(status));
    } else {
        log_warn("holder", "mount_again", "mountpoint=%s status=%d", mountpoint,
                 WEXITSTATUS(status));
    }
}

int supervisor_wait(pid_t pid, const char *mountpoint)
{
    const sigset_t set = watched_signals();
    struct watch watch = {.pid = pid, .signals = signalfd(-1, &set, SFD_CLOEXEC)};
    int status = wait_for_end(&watch);
    stopper_end(&stopper);
    if (watch.trial != 0) {
        (void)kill(watch.trial, SIGKILL);
    }
    bool is_reloaded = WIFEXITED(status) && WEXITSTATUS(status) == RESTART_CODE;
    bool is_killed = WIFSIGNALED(status) || is_reloaded;
    /* systemd sends SIGTERM right after an unmount, when the process may have dropped its handler already. */
    bool is_stopped = watch.asked_to_end && WIFSIGNALED(status) && WTERMSIG(status) == SIGTERM;
    int code = is_killed && !is_stopped ? 1 : WEXITSTATUS(status);
    bool was_steady = watch.served_ms != 0 && clock_monotonic_ms() - watch.served_ms >= STEADY_MS;
    supervisor.failures = was_steady || is_reloaded ? 0 : supervisor.failures;
    if (!needs_restart(&watch, is_reloaded || (is_killed && !supervisor.lacks_resend),
                       mountpoint)) {
        return code;
    }
    if (is_killed && supervisor.failures >= FAILURES_MAX) {
        log_error("holder", "given_up", "mountpoint=%s failures=%u action=\"mount again\"",
                  mountpoint, supervisor.failures);
        return code;
    }
    if (is_reloaded) {
        log_info("holder", "renewed", "mountpoint=%s", mountpoint);
        restart(0);
        return code;
    }
    log_restart(&watch, status, mountpoint);
    if (pause_before(supervisor.failures)) {
        restart(supervisor.failures + 1);
    } else {
        take_device(-1);
        mountpoint_detach_dead(mountpoint);
    }
    return code;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds threads with PTRACE_SEIZE and PTRACE_INTERRUPT. A thread that waits in the kernel, as for a mount, stops only when its
 * call returns. It does no work before that, so it counts as paused at once. But it can be let go only once it has stopped, so
 * its process stays in `leaving` until then.
 *
 * This is a process of its own for two reasons. A tracer gets the wait(2) status of its tracees, which would confuse their real
 * parent. And PTRACE_SEIZE and /proc can block on a mount.
 */
#include "common/host/pause_tracer.h"

#include <dirent.h>
#include <errno.h>
#include <poll.h>
#include <setjmp.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk_read.h"

#define SOCKET_FD 0

#define SEIZE_US     20000  /* then the next round tries again */
#define PASSES_MAX   16u    /* over the threads of a process that keeps starting new ones */
#define STATUS_BYTES 65536u /* the list of groups comes before the signals */
#define LEAVING_MS   100    /* between tries to let go, besides those at each SIGCHLD */

struct tracer {
    struct pause_rows rows; /* of the last round */
    ARRAY(pid_t) leaving;   /* processes of earlier rounds that may still have a traced thread */
};

static sigjmp_buf seize_timeout;

static int compare_rows(const void *a, const void *b)
{
    return ((const struct pause_row *)a)->pid - ((const struct pause_row *)b)->pid;
}

void pause_rows_sort(struct pause_rows *rows)
{
    qsort(rows->items, rows->count, sizeof *rows->items, compare_rows);
}

const struct pause_row *pause_rows_find(const struct pause_rows *rows, pid_t pid)
{
    const struct pause_row key = {.pid = pid};
    return rows->count > 0 ? bsearch(&key, rows->items, rows->count, sizeof key, compare_rows)
                           : NULL;
}

/* ---- /proc ---- */

/* The result is empty if the file cannot be read, and valid until the next call. */
static const char *read_file(pid_t tid, const char *file)
{
    static char text[STATUS_BYTES];
    char path[48];
    (void)snprintf(path, sizeof path, "/proc/%d/%s", (int)tid, file);
    (void)disk_read_text(path, text, sizeof text);
    return text;
}

static bool has_exited(pid_t tid)
{
    const char *status = read_file(tid, "status");
    return strstr(status, "\nState:\tZ") != NULL || strstr(status, "\nState:\tX") != NULL ||
           (getpgid(tid) < 0 && errno == ESRCH);
}

/* The first argument of a script with that name is its interpreter. */
static bool is_timeout(pid_t pid)
{
    if (strcmp(read_file(pid, "comm"), "timeout\n") != 0) {
        return false;
    }
    const char *program = read_file(pid, "cmdline");
    const char *slash = strrchr(program, '/');
    return strcmp(slash != NULL ? slash + 1 : program, "timeout") == 0;
}

static uint64_t signal_set(const char *status, const char *key)
{
    const char *line = strstr(status, key);
    return line != NULL ? strtoull(line + strlen(key), NULL, 16) : 0;
}

/* The kernel keeps even an ignored signal pending for a traced process. */
static bool is_signalled(pid_t pid)
{
    const uint64_t ends = 1u << (SIGTERM - 1) | 1u << (SIGINT - 1) | 1u << (SIGQUIT - 1);
    const char *status = read_file(pid, "status");
    uint64_t pending = signal_set(status, "\nShdPnd:") | signal_set(status, "\nSigPnd:");
    return (pending & ends & ~signal_set(status, "\nSigIgn:")) != 0;
}

static DIR *open_threads(pid_t pid)
{
    char path[32];
    (void)snprintf(path, sizeof path, "/proc/%d/task", (int)pid);
    return opendir(path);
}

/* Returns 0 after the last thread. */
static pid_t next_thread(DIR *threads)
{
    const struct dirent *entry = readdir(threads);
    while (entry != NULL && entry->d_name[0] == '.') {
        entry = readdir(threads);
    }
    return entry != NULL ? (pid_t)strtoul(entry->d_name, NULL, 10) : 0;
}

/* ---- holding ---- */

/* Fails unless this process traces the thread. */
static bool interrupt(pid_t tid)
{
    return ptrace(PTRACE_INTERRUPT, tid, NULL, NULL) == 0;
}

static void on_alarm(int number)
{
    (void)number;
    siglongjmp(seize_timeout, 1);
}

static void set_alarm(suseconds_t us)
{
    (void)setitimer(ITIMER_REAL, &(struct itimerval){.it_value.tv_usec = us}, NULL);
}

/* PTRACE_SEIZE waits for the end of an execve(2), which may wait for a mount. The kernel restarts the call after each signal
 * handler, so the handler must not return. */
static enum pause_state seize(pid_t tid)
{
    if (sigsetjmp(seize_timeout, /* savemask */ 1) != 0) {
        return interrupt(tid) ? PAUSE_HOLDS : PAUSE_PENDING;
    }
    set_alarm(SEIZE_US);
    (void)ptrace(PTRACE_SEIZE, tid, NULL, (long)PTRACE_O_EXITKILL);
    set_alarm(0);
    return interrupt(tid) || has_exited(tid) ? PAUSE_HOLDS : PAUSE_REFUSED;
}

/* One pass over the threads. Sets *out_has_gained if one of them was still running, and so may have started another. */
static enum pause_state hold_threads(pid_t pid, bool *out_has_gained)
{
    DIR *threads = open_threads(pid);
    enum pause_state state = PAUSE_HOLDS;
    *out_has_gained = false;
    if (threads == NULL) {
        return has_exited(pid) ? PAUSE_HOLDS : PAUSE_REFUSED;
    }
    for (pid_t tid = 0; state == PAUSE_HOLDS && (tid = next_thread(threads)) != 0;) {
        if (!interrupt(tid) && !has_exited(tid)) {
            state = seize(tid);
            *out_has_gained = true;
        }
    }
    (void)closedir(threads);
    return state;
}

static enum pause_state hold(pid_t pid)
{
    if (is_timeout(pid)) {
        return PAUSE_HOLDS;
    }
    for (unsigned i = 0; i < PASSES_MAX; i++) {
        bool has_gained = false;
        enum pause_state state = hold_threads(pid, &has_gained);
        if (state != PAUSE_HOLDS) {
            return state;
        }
        if (!has_gained) {
            return is_signalled(pid) ? PAUSE_SIGNALLED : PAUSE_HOLDS;
        }
    }
    return PAUSE_PENDING;
}

/* ---- letting go ---- */

/* Returns false if the thread is still traced. One that has stopped for a signal just before the interrupt gets it back. */
static bool release_thread(pid_t tid)
{
    siginfo_t info;
    if (ptrace(PTRACE_GETSIGINFO, tid, NULL, &info) == 0) {
        long number = info.si_code >> 8 == PTRACE_EVENT_STOP ? 0 : info.si_signo;
        (void)ptrace(PTRACE_DETACH, tid, NULL, number);
    }
    return !interrupt(tid);
}

/* Returns false if a thread is still traced. */
static bool release(pid_t pid)
{
    DIR *threads = open_threads(pid);
    bool is_free = true;
    if (threads == NULL) {
        return release_thread(pid);
    }
    for (pid_t tid = 0; (tid = next_thread(threads)) != 0;) {
        is_free = release_thread(tid) && is_free;
    }
    (void)closedir(threads);
    return is_free;
}

static void release_leaving(struct tracer *tracer)
{
    size_t kept = 0;
    for (size_t i = 0; i < tracer->leaving.count; i++) {
        pid_t pid = tracer->leaving.items[i];
        if (pause_rows_find(&tracer->rows, pid) == NULL && !release(pid)) {
            tracer->leaving.items[kept++] = pid;
        }
    }
    tracer->leaving.count = kept;
}

/* The real parent learns of a traced process's end only after this. */
static void collect_ended(int signals)
{
    struct signalfd_siginfo info;
    bool has_more = read(signals, &info, sizeof info) > 0;
    while (has_more) {
        has_more = waitpid(-1, NULL, WNOHANG | __WALL) > 0;
    }
}

/* ---- rounds ---- */

/* Without memory the tracer exits, which kills all that it holds. */
static void require(enum err err)
{
    if (err != ERR_OK) {
        _exit(1);
    }
}

/* Returns false at the end of the connection. */
static bool answer_round(struct tracer *tracer)
{
    struct pause_rows rows = {0};
    require(ARRAY_GROW(rows.items, rows.capacity, PAUSE_PROCESSES_MAX + 1));
    ssize_t len = recv(SOCKET_FD, rows.items, rows.capacity * sizeof *rows.items, 0);
    if (len <= 0) {
        ARRAY_DONE(&rows);
        return false;
    }
    rows.count = (size_t)len / sizeof *rows.items;
    for (size_t i = 1; i < tracer->rows.count; i++) {
        if (pause_rows_find(&rows, tracer->rows.items[i].pid) == NULL) {
            require(ARRAY_APPEND(&tracer->leaving, tracer->rows.items[i].pid));
        }
    }
    ARRAY_DONE(&tracer->rows);
    tracer->rows = rows;
    for (size_t i = 1; i < rows.count; i++) {
        rows.items[i].state = hold(rows.items[i].pid);
    }
    (void)send(SOCKET_FD, rows.items, (size_t)len, MSG_NOSIGNAL);
    return true;
}

/* A traced process keeps its pid until this process has collected it, so no stranger is hit. */
static void kill_held(const struct tracer *tracer)
{
    for (size_t i = 1; i < tracer->rows.count; i++) {
        if (interrupt(tracer->rows.items[i].pid)) {
            (void)kill(tracer->rows.items[i].pid, SIGKILL);
        }
    }
}

/* Returns a descriptor for SIGCHLD. A signal for the caller's process group or unit must not end the tracer. */
static int set_up_signals(void)
{
    sigset_t set;
    (void)sigfillset(&set);
    (void)sigdelset(&set, SIGALRM);
    (void)sigaction(SIGALRM, &(struct sigaction){.sa_handler = on_alarm}, NULL);
    (void)sigaction(SIGCHLD, &(struct sigaction){.sa_handler = SIG_DFL}, NULL);
    (void)sigprocmask(SIG_SETMASK, &set, NULL);
    (void)sigemptyset(&set);
    (void)sigaddset(&set, SIGCHLD);
    return signalfd(-1, &set, SFD_NONBLOCK);
}

void pause_tracer_run(int socket)
{
    struct tracer tracer = {0};
    (void)prctl(PR_SET_NAME, "quorumfs-pause");
    (void)dup2(socket, SOCKET_FD);
    closefrom(SOCKET_FD + 1);
    struct pollfd fds[] = {{.fd = SOCKET_FD, .events = POLLIN},
                           {.fd = set_up_signals(), .events = POLLIN}};
    while (fds[1].fd >= 0 && (fds[0].fd >= 0 || tracer.leaving.count > 0)) {
        int ready = poll(fds, 2, tracer.leaving.count > 0 ? LEAVING_MS : -1);
        if (ready > 0 && fds[0].revents != 0 && !answer_round(&tracer)) {
            kill_held(&tracer);
            fds[0].fd = -1;
        }
        collect_ended(fds[1].fd);
        release_leaving(&tracer);
    }
    _exit(0);
}

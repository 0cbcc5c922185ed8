/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds threads with PTRACE_SEIZE and PTRACE_INTERRUPT. A thread that waits in the kernel, as for a mount, stops only when its
 * call returns. It does no work before that, so it counts as paused at once. But it can be let go only once it has stopped, so
 * its process stays in `leaving` until then. So it does while a thread finishes a call that the pause has cut (pause_rest.h).
 *
 * Only a stopped thread tells who has sent its signal, and only in this pid namespace does that pid mean anything. For any other, the
 * nearest timeout(1) above it counts as the sender, because no other process of a paused job can send a signal.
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
#include <string.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/ptrace.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/host/children.h"
#include "common/host/coreutils.h"
#include "common/host/pause_rest.h"
#include "common/host/proc.h"

#define NAME      "quorumfs-pause"
#define SOCKET_FD 0

#define SEIZE_US      20000  /* then the next round tries again */
#define PASSES_MAX    16u    /* over the threads of a process that keeps starting new ones */
#define STATUS_BYTES  65536u /* the list of groups comes before the signals */
#define LEAVING_MS    100    /* between tries to let go, besides those at each SIGCHLD */
#define ANCESTORS_MAX 1024u
#define QUEUED_MAX    64 /* signals of one queue that are searched for a sender */

#define BIT_OF(number) (UINT64_C(1) << ((number)-1))

struct tracer {
    struct pause_rows rows;   /* of the last round */
    ARRAY(pid_t) leaving;     /* processes of earlier rounds that may still have a traced thread */
    ARRAY(struct rest) rests; /* of the threads that are finishing a call */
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
    (void)proc_read(tid, file, text, sizeof text);
    return text;
}

static bool has_exited(pid_t tid)
{
    char state = proc_state(read_file(tid, "status"));
    return state == 'Z' || state == 'X' || (getpgid(tid) < 0 && errno == ESRCH);
}

/* `key` names a line of the status. Returns 0 if the process is gone. */
static pid_t read_pid(pid_t pid, const char *key)
{
    return (pid_t)proc_number(read_file(pid, "status"), key, 10);
}

static pid_t parent_of(pid_t pid)
{
    return read_pid(pid, "PPid");
}

static bool is_in_inner_namespace(pid_t pid)
{
    const char *ids = proc_field(read_file(pid, "status"), "NSpid");
    return ids != NULL && ids[strspn(ids, "0123456789")] == '\t';
}

/* The first argument of a script with that name is its interpreter. */
static bool is_timeout(pid_t pid)
{
    if (strcmp(read_file(pid, "comm"), "timeout\n") != 0) {
        return false;
    }
    char line[1024];
    ssize_t len = proc_read(pid, "cmdline", line, sizeof line);
    const char *program = line + coreutils_prefix_len(line, (size_t)MAX(len, 0));
    const char *slash = strrchr(program, '/');
    return strcmp(slash != NULL ? slash + 1 : program, "timeout") == 0;
}

static bool is_held(void *arg, pid_t pid)
{
    (void)arg;
    return strcmp(read_file(read_pid(pid, "TracerPid"), "comm"), NAME "\n") == 0;
}

bool pause_is_timeout_of_paused(pid_t pid)
{
    return children_find(pid, is_held, NULL) > 0 && is_timeout(pid);
}

/* The kernel drops such a signal at once, unless its receiver is traced. */
static uint64_t find_ignored(const char *status)
{
    const uint64_t by_default =
        BIT_OF(SIGCHLD) | BIT_OF(SIGCONT) | BIT_OF(SIGURG) | BIT_OF(SIGWINCH);
    return proc_number(status, "SigIgn", 16) | (by_default & ~proc_number(status, "SigCgt", 16));
}

/* ---- signals to end ---- */

static pid_t find_timeout_above(pid_t pid)
{
    for (unsigned i = 0; i < ANCESTORS_MAX && (pid = parent_of(pid)) != 0; i++) {
        if (is_timeout(pid)) {
            return pid;
        }
    }
    return 0;
}

/* Returns the process that has sent this pending signal, or 0 if there is none, as for a terminal's. */
static pid_t find_sender(pid_t pid, int number)
{
    static const uint32_t queues[] = {PTRACE_PEEKSIGINFO_SHARED, 0};
    static siginfo_t queued[QUEUED_MAX];
    if (is_in_inner_namespace(pid)) {
        return find_timeout_above(pid);
    }
    for (size_t i = 0; i < sizeof queues / sizeof queues[0]; i++) {
        struct __ptrace_peeksiginfo_args range = {.flags = queues[i], .nr = QUEUED_MAX};
        long count = ptrace(PTRACE_PEEKSIGINFO, pid, &range, queued);
        if (count < 0) {
            return find_timeout_above(pid);
        }
        for (long k = 0; k < count; k++) {
            if (queued[k].si_signo == number) {
                return queued[k].si_code <= SI_USER ? queued[k].si_pid : 0;
            }
        }
    }
    return 0;
}

static bool is_at_or_above(pid_t pid, pid_t other)
{
    for (unsigned i = 0; i < ANCESTORS_MAX && other != 0 && other != pid; i++) {
        other = parent_of(other);
    }
    return other == pid;
}

/* A process has a row for each of its jobs. */
static bool is_below_taker(const struct pause_rows *rows, pid_t pid)
{
    for (size_t i = 1; i < rows->count; i++) {
        if (rows->items[i].pid == pid && !is_at_or_above(pid, rows->items[i].taker)) {
            return true;
        }
    }
    return false;
}

/* True if a signal waits for the process that must end its job. */
static bool is_signalled(const struct pause_rows *rows, struct pause_row *row)
{
    static const int ends[] = {SIGTERM, SIGINT, SIGQUIT};
    const char *status = read_file(row->pid, "status");
    uint64_t pending = proc_number(status, "ShdPnd", 16) | proc_number(status, "SigPnd", 16);
    pending &= ~find_ignored(status) & ~(uint64_t)row->inner_signals;
    for (size_t i = 0; i < sizeof ends / sizeof ends[0]; i++) {
        if ((pending & BIT_OF(ends[i])) == 0) {
            continue;
        }
        if (!is_below_taker(rows, find_sender(row->pid, ends[i]))) {
            return true;
        }
        row->inner_signals |= (uint16_t)BIT_OF(ends[i]);
    }
    return false;
}

/* ---- calls that are being finished ---- */

static struct rest *find_rest(const struct tracer *tracer, pid_t tid)
{
    for (size_t i = 0; i < tracer->rests.count; i++) {
        if (tracer->rests.items[i].tid == tid) {
            return &tracer->rests.items[i];
        }
    }
    return NULL;
}

static void forget_rest(struct tracer *tracer, pid_t tid)
{
    struct rest *rest = find_rest(tracer, tid);
    if (rest != NULL) {
        /* NOLINTNEXTLINE(clang-analyzer-core.NullDereference): `rest` is one of the items */
        *rest = tracer->rests.items[--tracer->rests.count];
    }
}

/* True if the thread has stopped for a signal that cuts a call short even without a pause. */
static bool ends_call(pid_t tid, const siginfo_t *stop)
{
    if (stop->si_code >> 8 == PTRACE_EVENT_STOP) {
        return stop->si_signo != SIGTRAP; /* as for SIGSTOP */
    }
    int number = rest_signal_of(stop);
    return number != 0 && (find_ignored(read_file(tid, "status")) & BIT_OF(number)) == 0;
}

/* Sets *out to a copy of the stopped thread's rest. A call that a signal has cut needs none. */
static enum cut judge_stop(const struct tracer *tracer, pid_t tid, const siginfo_t *stop,
                           struct rest *out)
{
    const struct rest *known = find_rest(tracer, tid);
    *out = known != NULL ? *known : (struct rest){.tid = tid};
    return known == NULL && ends_call(tid, stop) ? CUT_NONE : rest_find(out);
}

static bool is_cut_for_good(const struct tracer *tracer, pid_t tid)
{
    siginfo_t stop;
    struct rest rest;
    return ptrace(PTRACE_GETSIGINFO, tid, NULL, &stop) == 0 &&
           judge_stop(tracer, tid, &stop, &rest) == CUT_FOR_GOOD;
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
    (void)ptrace(PTRACE_SEIZE, tid, NULL, (long)(PTRACE_O_EXITKILL | REST_PTRACE_OPTIONS));
    set_alarm(0);
    return interrupt(tid) || has_exited(tid) ? PAUSE_HOLDS : PAUSE_REFUSED;
}

/* One pass over the threads. Sets *out_has_gained if one of them was still running, and so may have started another. */
static enum pause_state hold_threads(struct tracer *tracer, pid_t pid, bool *out_has_gained)
{
    DIR *threads = proc_open_dir(pid, "task");
    enum pause_state state = PAUSE_HOLDS;
    *out_has_gained = false;
    if (threads == NULL) {
        return has_exited(pid) ? PAUSE_HOLDS : PAUSE_REFUSED;
    }
    for (pid_t tid = 0; state == PAUSE_HOLDS && (tid = proc_next_id(threads)) != 0;) {
        if (!interrupt(tid) && !has_exited(tid)) {
            forget_rest(tracer, tid); /* It was of an earlier thread with this id. */
            state = seize(tid);
            *out_has_gained = true;
        } else if (is_cut_for_good(tracer, tid)) {
            state = PAUSE_REFUSED;
        }
    }
    (void)closedir(threads);
    return state;
}

static enum pause_state hold(struct tracer *tracer, struct pause_row *row)
{
    if (!REST_KNOWS_PROCESSOR) {
        return PAUSE_REFUSED;
    }
    if (is_timeout(row->pid)) {
        return PAUSE_HOLDS;
    }
    for (unsigned i = 0; i < PASSES_MAX; i++) {
        bool has_gained = false;
        enum pause_state state = hold_threads(tracer, row->pid, &has_gained);
        if (state != PAUSE_HOLDS) {
            return state;
        }
        if (!has_gained) {
            return is_signalled(&tracer->rows, row) ? PAUSE_SIGNALLED : PAUSE_HOLDS;
        }
    }
    return PAUSE_PENDING;
}

/* ---- letting go ---- */

/* Unlike `interrupt`, this does not disturb the thread. */
static bool is_traced(pid_t tid)
{
    siginfo_t info;
    return waitid(P_PID, (id_t)tid, &info, WEXITED | WNOHANG | WNOWAIT | __WALL) == 0;
}

/* Lets a stopped thread go on. It stays traced while it finishes a call. */
static void resume_thread(struct tracer *tracer, pid_t tid, const siginfo_t *stop)
{
    struct rest rest;
    enum cut cut = judge_stop(tracer, tid, stop, &rest);
    forget_rest(tracer, tid);
    if (cut == CUT_FOR_GOOD) {
        (void)kill(tid, SIGKILL);
    } else if (cut == CUT_MENDABLE && rest_step(&rest, stop, ends_call(tid, stop))) {
        ARRAY_APPEND(&tracer->rests, rest);
    } else {
        (void)ptrace(PTRACE_DETACH, tid, NULL, (long)rest_signal_of(stop));
    }
}

/* Returns false if the thread is still traced. One that has stopped for a signal gets it back. */
static bool release_thread(struct tracer *tracer, pid_t tid)
{
    siginfo_t stop;
    if (ptrace(PTRACE_GETSIGINFO, tid, NULL, &stop) == 0) {
        resume_thread(tracer, tid, &stop);
    }
    return !is_traced(tid);
}

/* Returns false if a thread is still traced. */
static bool release(struct tracer *tracer, pid_t pid)
{
    DIR *threads = proc_open_dir(pid, "task");
    bool is_free = true;
    if (threads == NULL) {
        return release_thread(tracer, pid);
    }
    for (pid_t tid = 0; (tid = proc_next_id(threads)) != 0;) {
        is_free = release_thread(tracer, tid) && is_free;
    }
    (void)closedir(threads);
    return is_free;
}

static void release_leaving(struct tracer *tracer)
{
    size_t kept = 0;
    for (size_t i = 0; i < tracer->leaving.count; i++) {
        pid_t pid = tracer->leaving.items[i];
        if (pause_rows_find(&tracer->rows, pid) == NULL && !release(tracer, pid)) {
            tracer->leaving.items[kept++] = pid;
        }
    }
    tracer->leaving.count = kept;
}

/* The real parent learns of a traced process's end only after this. */
static void collect_ended(struct tracer *tracer, int signals)
{
    struct signalfd_siginfo info;
    int status = 0;
    if (read(signals, &info, sizeof info) <= 0) {
        return;
    }
    for (pid_t tid = 0; (tid = waitpid(-1, &status, WNOHANG | __WALL)) > 0;) {
        if (!WIFSTOPPED(status)) {
            forget_rest(tracer, tid);
        }
    }
}

/* ---- rounds ---- */

/* Returns false at the end of the connection. */
static bool answer_round(struct tracer *tracer)
{
    struct pause_rows rows = {0};
    ARRAY_GROW(rows.items, rows.capacity, PAUSE_PROCESSES_MAX + 1);
    ssize_t len = recv(SOCKET_FD, rows.items, rows.capacity * sizeof *rows.items, 0);
    if (len <= 0) {
        ARRAY_DONE(&rows);
        return false;
    }
    rows.count = (size_t)len / sizeof *rows.items;
    for (size_t i = 1; i < tracer->rows.count; i++) {
        if (pause_rows_find(&rows, tracer->rows.items[i].pid) == NULL) {
            ARRAY_APPEND(&tracer->leaving, tracer->rows.items[i].pid);
        }
    }
    ARRAY_DONE(&tracer->rows);
    tracer->rows = rows;
    for (size_t i = 1; i < rows.count; i++) {
        rows.items[i].state = hold(tracer, &rows.items[i]);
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
    (void)prctl(PR_SET_NAME, NAME);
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
        collect_ended(&tracer, fds[1].fd);
        release_leaving(&tracer);
    }
    _exit(0);
}

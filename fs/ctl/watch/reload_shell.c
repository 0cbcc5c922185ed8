/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts /bin/sh and relays its output. See reload_shell.h.
 *
 * All commands share two pipes, which are never closed. The reason is that a command might start a daemon that inherits
 * the pipes. Waiting for EOF on such a pipe would never end, and closing it would send SIGPIPE to the daemon.
 */
#include "fs/ctl/watch/reload_shell.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/param.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/host/parse.h"

#define STATUS_SIGNALS 128   /* as in the shell: 128 plus the number of the signal */
#define STOP_MS        5000u /* after a signal to quorumctl, a command has this long to finish */
#define END_MS         2000u /* the wait after SIGTERM, and after SIGKILL */
#define END_POLL_MS    20u
#define FAMILY_MAX     256u /* processes of a command that can be ended */
/* Maximum number of read() calls that drain a pipe. This is enough for the largest pipe. A limit is needed because a
 * daemon might keep writing for ever. */
#define DRAIN_READS 256u

/* ---- output ---- */

static void forward(int to, const uint8_t *bytes, size_t len)
{
    while (len > 0) {
        ssize_t count = write(to, bytes, len);
        if (count < 0 && errno == EAGAIN) {
            (void)poll(&(struct pollfd){.fd = to, .events = POLLOUT}, 1, -1);
        } else if (count < 0 && errno != EINTR) {
            /* Drop the output. A reload must not fail just because our own stdout or stderr was closed. */
            return;
        } else if (count > 0) {
            bytes += count;
            len -= (size_t)count;
        }
    }
}

/* Relays the bytes that are available in the pipe. Returns false if the pipe is empty. */
static bool relay_some(struct shell_relay *relay)
{
    uint8_t bytes[SHELL_TAIL_BYTES];
    ssize_t count = read(relay->ends[0], bytes, sizeof bytes);

    if (count <= 0) {
        return false;
    }
    size_t len = (size_t)count;
    size_t kept = relay->tail_len < sizeof bytes - len ? relay->tail_len : sizeof bytes - len;
    memmove(relay->tail, relay->tail + relay->tail_len - kept, kept);
    memcpy(relay->tail + kept, bytes, len);
    relay->tail_len = kept + len;
    forward(relay->to, bytes, len);
    return true;
}

static void on_readable(uv_poll_t *handle, int status, int events)
{
    (void)status, (void)events;
    (void)relay_some(handle->data);
}

static void drain(struct shell *shell)
{
    for (size_t i = 0; i < 2; i++) {
        struct shell_relay *relay = &shell->relays[i];
        bool has_more = relay->poll.data != NULL;
        for (unsigned reads = 0; has_more && reads < DRAIN_READS; reads++) {
            has_more = relay_some(relay);
        }
    }
}

/* Returns the descriptor that a command should write to. If no pipe can be set up, returns `to` itself, and no output
 * is captured. */
static int relay_open(struct shell *shell, struct shell_relay *relay, int to)
{
    if (relay->poll.data != NULL) {
        return relay->ends[1];
    }
    if (pipe2(relay->ends, O_CLOEXEC) != 0) {
        return to;
    }
    /* uv_poll_init also makes the read end non-blocking. */
    if (uv_poll_init(&shell->ctl->loop, &relay->poll, relay->ends[0]) != 0) {
        (void)close(relay->ends[0]);
        (void)close(relay->ends[1]);
        return to;
    }
    relay->to = to;
    relay->poll.data = relay;
    (void)uv_poll_start(&relay->poll, UV_READABLE, on_readable);
    return relay->ends[1];
}

/* ---- processes ---- */

struct child {
    bool ended;
    int status;
};

static void on_exit_of(uv_process_t *process, int64_t status, int signal_number)
{
    struct child *child = process->data;

    child->ended = true;
    child->status = signal_number != 0 ? STATUS_SIGNALS + signal_number : (int)status;
}

static void on_closed(uv_handle_t *handle)
{
    handle->data = NULL;
}

static void close_and_wait(uv_handle_t *handle)
{
    uv_close(handle, on_closed);
    while (handle->data != NULL) {
        (void)uv_run(handle->loop, UV_RUN_NOWAIT);
    }
}

/* The processes of a command. The command stays in quorumctl's process group, so that it can use the terminal. A daemon
 * that has left its parent is no member. */
struct processes {
    size_t count;
    pid_t pids[FAMILY_MAX];
    int pidfds[FAMILY_MAX];
};

static void add_process(struct processes *processes, pid_t pid)
{
    int pidfd = processes->count < FAMILY_MAX ? (int)syscall(SYS_pidfd_open, pid, 0) : -1;

    if (pidfd >= 0) {
        processes->pids[processes->count] = pid;
        processes->pidfds[processes->count++] = pidfd;
    }
}

static bool is_running(int pidfd)
{
    return poll(&(struct pollfd){.fd = pidfd, .events = POLLIN}, 1, 0) == 0;
}

static void add_children(struct processes *processes, pid_t parent)
{
    char path[64];
    char word[16];
    uint64_t pid = 0;

    (void)snprintf(path, sizeof path, "/proc/%d/task/%d/children", (int)parent, (int)parent);
    FILE *file = fopen(path, "re");
    while (file != NULL && fscanf(file, "%15s", word) == 1 &&
           parse_u64(word, 1, INT32_MAX, &pid) == ERR_OK) {
        add_process(processes, (pid_t)pid);
    }
    if (file != NULL) {
        (void)fclose(file);
    }
}

/* Sends the signal to the processes and their present descendants, and waits a moment for their end. */
static void signal_all(struct ctl *ctl, struct processes *processes, int number)
{
    uint64_t until_ms = uv_now(&ctl->loop) + END_MS;

    for (size_t i = 0; i < processes->count; i++) {
        if (is_running(processes->pidfds[i])) {
            add_children(processes, processes->pids[i]);
            (void)syscall(SYS_pidfd_send_signal, processes->pidfds[i], number, NULL, 0);
        }
    }
    for (size_t i = 0; i < processes->count; i++) {
        while (is_running(processes->pidfds[i]) && uv_now(&ctl->loop) < until_ms) {
            ctl_wait(ctl, uv_now(&ctl->loop) + END_POLL_MS);
        }
    }
}

static void end_command(struct ctl *ctl, uv_process_t *process)
{
    struct processes processes = {.count = 0};
    const struct child *child = process->data;

    add_process(&processes, uv_process_get_pid(process));
    signal_all(ctl, &processes, SIGTERM);
    signal_all(ctl, &processes, SIGKILL);
    for (size_t i = 0; i < processes.count; i++) {
        (void)close(processes.pidfds[i]);
    }
    if (!child->ended) {
        (void)uv_process_kill(process, SIGKILL); /* in case the kernel has no pidfds */
    }
    for (uint64_t until_ms = uv_now(&ctl->loop) + END_MS;
         !child->ended && uv_now(&ctl->loop) < until_ms;) {
        ctl_wait(ctl, until_ms);
    }
}

/* Waits until the command has ended, or must be ended. */
static void wait_for_command(struct shell *shell, const struct child *child)
{
    struct ctl *ctl = shell->ctl;

    uv_update_time(&ctl->loop);
    uint64_t now_ms = uv_now(&ctl->loop);
    uint64_t long_ms = now_ms + SHELL_LONG_MS;
    uint64_t limit_ms = shell->timeout_ms != 0 ? now_ms + shell->timeout_ms : UINT64_MAX;
    uint64_t stop_ms = UINT64_MAX;

    while (!child->ended && now_ms < MIN(limit_ms, stop_ms)) {
        if (now_ms >= long_ms) {
            long_ms = UINT64_MAX;
            shell->runs_long(shell->arg);
        }
        stop_ms = ctl->interrupted ? MIN(stop_ms, now_ms + STOP_MS) : stop_ms;
        ctl_wait(ctl, MIN(long_ms, MIN(limit_ms, stop_ms)));
        now_ms = uv_now(&ctl->loop);
    }
    shell->has_timed_out = !child->ended && now_ms >= limit_ms;
}

int shell_run(struct shell *shell, const char *command, bool captures)
{
    char program[] = "/bin/sh";
    char option[] = "-c";
    char *arguments[] = {program, option, (char *)(uintptr_t)command, NULL};
    uv_stdio_container_t stdio[3] = {{.flags = UV_IGNORE}};
    struct child child = {.status = STATUS_SIGNALS + SIGKILL};
    uv_process_options_t options = {.exit_cb = on_exit_of,
                                    .file = program,
                                    .args = arguments,
                                    .stdio_count = 3,
                                    .stdio = stdio};
    uv_process_t process = {.data = &child};

    for (int fd = STDOUT_FILENO; fd <= STDERR_FILENO; fd++) {
        stdio[fd].flags = UV_INHERIT_FD;
        stdio[fd].data.fd = captures ? relay_open(shell, &shell->relays[fd - 1], fd) : fd;
    }
    drain(shell);
    shell->relays[0].tail_len = 0;
    shell->relays[1].tail_len = 0;
    int result = uv_spawn(&shell->ctl->loop, &process, &options);
    if (result != 0) {
        (void)fprintf(stderr, "quorumctl: watch: /bin/sh: %s\n", uv_strerror(result));
        child = (struct child){.ended = true, .status = SHELL_NOT_RUN};
    }
    wait_for_command(shell, &child);
    if (!child.ended) {
        end_command(shell->ctl, &process);
    }
    close_and_wait((uv_handle_t *)&process);
    drain(shell);
    return shell->has_timed_out ? SHELL_TIMED_OUT : child.status;
}

void shell_tail(const struct shell *shell, struct buffer *out)
{
    for (size_t i = 0; i < 2; i++) {
        const struct shell_relay *relay = &shell->relays[i];
        (void)buffer_append(out, relay->tail, relay->tail_len);
        if (relay->tail_len != 0 && relay->tail[relay->tail_len - 1] != '\n') {
            (void)buffer_append_u8(out, '\n');
        }
    }
}

void shell_done(struct shell *shell)
{
    drain(shell);
    for (size_t i = 0; i < 2; i++) {
        struct shell_relay *relay = &shell->relays[i];
        if (relay->poll.data != NULL) {
            close_and_wait((uv_handle_t *)&relay->poll);
            (void)close(relay->ends[0]);
            (void)close(relay->ends[1]);
        }
    }
}

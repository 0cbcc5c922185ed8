/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements the protocols of sd_notify(3), sd_watchdog_enabled(3) and sd_journal_stream_fd(3).
 */
#include "common/host/systemd.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <syslog.h>
#include <unistd.h>

#include "common/base/disk.h"

#define SYSTEMCTL      "/bin/systemctl"
#define ANSWER_MS      3000
#define ANSWER_BYTES   128u
#define STATE_BYTES    1024u
#define JOURNAL_SOCKET "/run/systemd/journal/stdout"
/* The journal may be slow. As in libsystemd, a large buffer keeps it from holding up the writer. */
#define JOURNAL_BUFFER_BYTES (8 << 20)

/* Connects and sends the text. Returns the socket, or -1. A path that begins with @ is in the abstract namespace. */
static int send_text(const char *path, int type, const char *text)
{
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    const size_t len = strlen(path);
    if (len >= sizeof to.sun_path) {
        return -1;
    }
    memcpy(to.sun_path, path, len);
    if (path[0] == '@') {
        to.sun_path[0] = '\0';
    }
    const socklen_t to_len = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
    int fd = socket(AF_UNIX, type | SOCK_CLOEXEC, 0);
    if (fd >= 0 && (connect(fd, (const struct sockaddr *)&to, to_len) != 0 ||
                    send(fd, text, strlen(text), MSG_NOSIGNAL) < 0)) {
        return disk_close(fd, -1);
    }
    return fd;
}

void systemd_notify(const char *format, ...)
{
    const char *path = getenv("NOTIFY_SOCKET");
    char state[STATE_BYTES];
    va_list arguments;
    if (path == NULL) {
        return;
    }
    va_start(arguments, format);
    (void)vsnprintf(state, sizeof state, format, arguments);
    va_end(arguments);
    (void)disk_close(send_text(path, SOCK_DGRAM, state), 0);
}

void systemd_show_status(const char *text)
{
    const char *path = getenv("NOTIFY_SOCKET");
    char state[STATE_BYTES];
    if (path != NULL) {
        (void)snprintf(state, sizeof state, "STATUS=%.*s", (int)strcspn(text, "\n\r"), text);
        (void)disk_close(send_text(path, SOCK_DGRAM | SOCK_NONBLOCK, state), 0);
    }
}

uint64_t systemd_watchdog_us(void)
{
    const char *time = getenv("WATCHDOG_USEC");
    const char *pid = getenv("WATCHDOG_PID");
    bool is_ours = pid == NULL || strtoul(pid, NULL, 10) == (unsigned long)getpid();
    return time != NULL && is_ours ? strtoull(time, NULL, 10) : 0;
}

int systemd_open_journal(const char *name)
{
    const int buffer_bytes = JOURNAL_BUFFER_BYTES;
    char head[128];
    /* The lines: name, unit, priority, and whether lines begin with a priority or go to syslog, kmsg or the console. */
    (void)snprintf(head, sizeof head, "%s\n\n%d\n1\n0\n0\n0\n", name, LOG_INFO);
    int fd = send_text(JOURNAL_SOCKET, SOCK_STREAM, head);
    if (fd >= 0 &&
        setsockopt(fd, SOL_SOCKET, SO_SNDBUFFORCE, &buffer_bytes, sizeof buffer_bytes) != 0) {
        (void)setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &buffer_bytes, sizeof buffer_bytes);
    }
    return fd;
}

/* Starts systemctl with its output in `fd`. Returns its pid, or 0. It blocks all signals, because systemd may be sending
 * SIGTERM to each process of our unit. */
static pid_t start_systemctl(const char *const *arguments, int fd)
{
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    sigset_t all;
    pid_t pid = 0;

    (void)sigfillset(&all);
    (void)posix_spawnattr_init(&attributes);
    (void)posix_spawnattr_setsigmask(&attributes, &all);
    (void)posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK);
    (void)posix_spawn_file_actions_init(&actions);
    bool has_started = posix_spawn_file_actions_adddup2(&actions, fd, STDOUT_FILENO) == 0 &&
                       posix_spawn(&pid, arguments[0], &actions, &attributes,
                                   (char *const *)(uintptr_t)arguments, environ) == 0;
    (void)posix_spawn_file_actions_destroy(&actions);
    (void)posix_spawnattr_destroy(&attributes);
    return has_started ? pid : 0;
}

/* Stores the beginning of systemctl's output. Returns false if it prints nothing in time. */
static bool ask(const char *const *arguments, char out[static ANSWER_BYTES])
{
    int ends[2];

    memset(out, 0, ANSWER_BYTES);
    if (pipe2(ends, O_CLOEXEC) != 0) {
        return false;
    }
    pid_t pid = disk_close(ends[1], start_systemctl(arguments, ends[1]));
    struct pollfd answer = {.fd = ends[0], .events = POLLIN};
    bool has_answer = TEMP_FAILURE_RETRY(poll(&answer, 1, ANSWER_MS)) == 1 &&
                      read(ends[0], out, ANSWER_BYTES - 1) > 0;
    (void)close(ends[0]);
    if (pid != 0) {
        (void)kill(pid, SIGKILL);
        (void)waitpid(pid, NULL, 0);
    }
    return has_answer;
}

bool systemd_is_stopping(void)
{
    const char *const state[] = {SYSTEMCTL, "is-system-running", NULL};
    const char *const job[] = {SYSTEMCTL, "list-jobs", "--no-legend", "shutdown.target", NULL};
    char answer[ANSWER_BYTES];

    if (access("/run/systemd/system", F_OK) != 0 || !ask(state, answer)) {
        return false;
    }
    if (strcmp(answer, "stopping\n") == 0) {
        return true;
    }
    /* If the boot has not ended yet, only this job shows a shutdown of systemd 239 to 245. */
    bool is_booting = strcmp(answer, "starting\n") == 0 || strcmp(answer, "initializing\n") == 0;
    return is_booting && ask(job, answer) && strstr(answer, " start ") != NULL;
}

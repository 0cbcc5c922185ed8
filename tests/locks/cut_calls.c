/* SPDX-License-Identifier: Apache-2.0
 *
 * Pauses a child in the middle of each kind of call that moves bytes, and checks what the call has moved and returned. It needs
 * no mount, so it can also run as process 1 of a virtual machine with another processor.
 */
#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/disk_read.h"
#include "common/host/pause.h"

#define BYTES      1500000 /* more than any buffer below holds */
#define PART       1000    /* what the parent moves before each pause */
#define TEE_BYTES  100000  /* more than a pipe holds */
#define TEE_PAUSES 100
#define TRIES_MAX  6000

#define EXPECT(condition) ((condition) ? (void)0 : fail(#condition, __LINE__))

enum channel {
    PIPE,
    STREAM,
    TCP
};

/* The events during or after the first pause. */
enum twist {
    PLAIN,
    PAUSED_AGAIN,
    IGNORED_SIGNALS,
    HANDLED_SIGNAL,
    CLOSED,
    UNMENDABLE,
};

struct scene {
    const char *name;
    ssize_t (*call)(int fd);
    enum channel channel;
    bool receives;
    enum twist twist;
};

static const struct scene *scene;
static unsigned char pattern[BYTES];
static unsigned char received[BYTES];
static struct pause pauser;
static volatile ssize_t *result; /* shared with the child */

static _Noreturn void fail(const char *condition, int line)
{
    printf("%s: line %d: %s; the call has returned %zd\n", scene->name, line, condition, *result);
    exit(1);
}

/* ---- the calls ---- */

static struct msghdr message_of(unsigned char *bytes)
{
    static struct iovec vector[4];
    vector[0] = (struct iovec){bytes, 7};
    vector[1] = (struct iovec){bytes + 7, BYTES - 107};
    vector[2] = (struct iovec){NULL, 0};
    vector[3] = (struct iovec){bytes + BYTES - 100, 100};
    return (struct msghdr){.msg_iov = vector, .msg_iovlen = 4};
}

static ssize_t by_write(int fd)
{
    return write(fd, pattern, BYTES);
}

static ssize_t by_writev(int fd)
{
    return writev(fd, message_of(pattern).msg_iov, 4);
}

static ssize_t by_pwritev2(int fd)
{
    return pwritev2(fd, message_of(pattern).msg_iov, 4, -1, 0);
}

static ssize_t by_send(int fd)
{
    return send(fd, pattern, BYTES, MSG_NOSIGNAL);
}

static ssize_t by_sendmsg(int fd)
{
    const struct msghdr message = message_of(pattern);
    return sendmsg(fd, &message, 0);
}

static ssize_t by_sendmmsg(int fd)
{
    return sendmmsg(fd, &(struct mmsghdr){.msg_hdr = message_of(pattern)}, 1, 0);
}

static ssize_t by_sendfile(int fd)
{
    int file = memfd_create("pattern", 0);
    return write(file, pattern, BYTES) == BYTES ? sendfile(fd, file, &(off_t){0}, BYTES) : -1;
}

static ssize_t by_recv(int fd)
{
    return recv(fd, received, BYTES, MSG_WAITALL);
}

static ssize_t by_recvmsg(int fd)
{
    struct msghdr message = message_of(received);
    return recvmsg(fd, &message, MSG_WAITALL);
}

static ssize_t by_recvmsg_with_control(int fd)
{
    char control[64];
    struct msghdr message = message_of(received);
    message.msg_control = control;
    message.msg_controllen = sizeof control;
    return recvmsg(fd, &message, MSG_WAITALL);
}

static const struct scene scenes[] = {
    {"write to a pipe", by_write, PIPE, false, PLAIN},
    {"write to TCP", by_write, TCP, false, PLAIN},
    {"writev", by_writev, PIPE, false, PLAIN},
    {"pwritev2", by_pwritev2, PIPE, false, PLAIN},
    {"send", by_send, STREAM, false, PLAIN},
    {"sendmsg", by_sendmsg, TCP, false, PLAIN},
    {"sendfile", by_sendfile, TCP, false, PLAIN},
    {"recv", by_recv, TCP, true, PLAIN},
    {"recvmsg", by_recvmsg, STREAM, true, PLAIN},
    {"writev in three pauses", by_writev, PIPE, false, PAUSED_AGAIN},
    {"recv in three pauses", by_recv, STREAM, true, PAUSED_AGAIN},
    {"write with ignored signals", by_write, PIPE, false, IGNORED_SIGNALS},
    {"write with a handled signal", by_write, PIPE, false, HANDLED_SIGNAL},
    {"send to a peer that closes", by_send, STREAM, false, CLOSED},
    {"recv from a peer that closes", by_recv, STREAM, true, CLOSED},
    {"sendmmsg", by_sendmmsg, STREAM, false, UNMENDABLE},
    {"recvmsg with control messages", by_recvmsg_with_control, STREAM, true, UNMENDABLE},
};

/* ---- the child ---- */

static void open_tcp(int ends[2])
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    ends[1] = socket(AF_INET, SOCK_STREAM, 0);
    (void)setsockopt(listener, SOL_SOCKET, SO_RCVBUF, &(int){100000}, sizeof(int));
    (void)setsockopt(ends[1], SOL_SOCKET, SO_SNDBUF, &(int){100000}, sizeof(int));
    EXPECT(bind(listener, (void *)&address, sizeof address) == 0 && listen(listener, 1) == 0);
    EXPECT(getsockname(listener, (void *)&address, &(socklen_t){sizeof address}) == 0);
    EXPECT(connect(ends[1], (void *)&address, sizeof address) == 0);
    ends[0] = accept(listener, NULL, NULL);
    (void)close(listener);
}

static void on_signal(int number)
{
    (void)number;
}

/* Sets *out_fd to the parent's end. */
static pid_t start_child(int *out_fd)
{
    int ends[2];
    if (scene->channel == TCP) {
        open_tcp(ends);
    } else {
        EXPECT((scene->channel == PIPE ? pipe(ends) : socketpair(AF_UNIX, SOCK_STREAM, 0, ends)) ==
               0);
    }
    *result = 0;
    pid_t child = fork();
    if (child == 0) {
        (void)close(ends[0]);
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
        (void)signal(SIGUSR1, on_signal);
        (void)signal(SIGUSR2, SIG_IGN);
        ssize_t len = scene->call(ends[1]);
        *result = len;
        _exit(len <= 0 || (scene->receives && memcmp(received, pattern, (size_t)len) != 0));
    }
    (void)close(ends[1]);
    *out_fd = ends[0];
    return child;
}

/* ---- the parent ---- */

static void try_again(unsigned *tries)
{
    EXPECT(++*tries < TRIES_MAX);
    (void)poll(NULL, 0, 5); /* poll */
}

static void await_status(pid_t pid, const char *wanted)
{
    char path[32];
    char status[4096];
    (void)snprintf(path, sizeof path, "/proc/%d/status", (int)pid);
    for (unsigned tries = 0;
         disk_read_text(path, status, sizeof status) < 0 || strstr(status, wanted) == NULL;) {
        try_again(&tries);
    }
}

static void make_round(const struct pause_row *rows, size_t count)
{
    EXPECT(pause_ask(&pauser, rows, count));
    for (unsigned tries = 0; pause_collect(&pauser), pauser.is_asking;) {
        try_again(&tries);
    }
}

static enum pause_state pause_child(pid_t child)
{
    const struct pause_row row = {.pid = child, .taker = getpid()};
    await_status(child, "(sleeping)");
    make_round(&row, 1);
    await_status(child, "(tracing stop)");
    make_round(&row, 1);
    return pause_state_of(&pauser, child);
}

/* Moves up to `len` further bytes, and returns the new total. */
static size_t move(int fd, size_t total, size_t len)
{
    size_t end = total + len;
    ssize_t moved = 1;
    while (total < end && moved > 0) {
        moved = scene->receives ? write(fd, pattern + total, end - total)
                                : read(fd, received + total, end - total);
        total += moved > 0 ? (size_t)moved : 0;
    }
    return total;
}

/* Lets the call move a part, so that it cannot simply be repeated. */
static size_t move_part(pid_t child, int fd, size_t total)
{
    total = move(fd, total, PART);
    await_status(child, "(sleeping)");
    return total;
}

static void play(void)
{
    int fd = -1;
    int status = 0;
    pid_t child = start_child(&fd);
    size_t total = 0;
    for (int i = 0; i < (scene->twist == PAUSED_AGAIN ? 3 : 1); i++) {
        total = move_part(child, fd, total);
        EXPECT(pause_child(child) == (scene->twist == UNMENDABLE ? PAUSE_REFUSED : PAUSE_HOLDS));
        EXPECT(*result == 0 && (scene->twist != IGNORED_SIGNALS || kill(child, SIGCONT) == 0));
        make_round(NULL, 0);
    }
    if (scene->twist == IGNORED_SIGNALS || scene->twist == HANDLED_SIGNAL) {
        await_status(child, "(sleeping)");
        (void)kill(child, SIGCHLD);
        (void)kill(child, scene->twist == HANDLED_SIGNAL ? SIGUSR1 : SIGUSR2);
        await_status(child,
                     scene->twist == HANDLED_SIGNAL ? "(zombie)" : "ShdPnd:\t0000000000000000");
    }
    total =
        move(fd, total, scene->twist == CLOSED || scene->twist == UNMENDABLE ? 0 : BYTES - total);
    (void)close(fd);
    EXPECT(waitpid(child, &status, 0) == child);
    EXPECT(status == (scene->twist == UNMENDABLE ? SIGKILL : 0));
    EXPECT(scene->receives || memcmp(received, pattern, total) == 0);
    if (scene->twist == CLOSED) {
        EXPECT(*result >= PART && *result < BYTES);
    } else if (scene->twist != UNMENDABLE) {
        EXPECT((size_t)*result == total && (total == BYTES) == (scene->twist != HANDLED_SIGNAL));
    }
}

/* The child writes one buffer to two pipes in turn, as tee(1) does. The pauses come at any moment of its calls. */
static void play_tee(void)
{
    int pipes[2][2];
    EXPECT(pipe(pipes[0]) == 0 && pipe(pipes[1]) == 0);
    pid_t child = fork();
    if (child == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)prctl(PR_SET_PTRACER, PR_SET_PTRACER_ANY);
        for (size_t i = 0; (*result = write(pipes[i % 2][1], pattern, TEE_BYTES)) == TEE_BYTES;) {
            i++;
        }
        _exit(1);
    }
    (void)close(pipes[0][1]);
    (void)close(pipes[1][1]);
    for (size_t i = 0; i < TEE_PAUSES; i++) {
        size_t total = move(pipes[i % 2][0], 0, i * TEE_BYTES / TEE_PAUSES);
        make_round(&(struct pause_row){.pid = child, .taker = getpid()}, 1);
        make_round(NULL, 0);
        EXPECT(move(pipes[i % 2][0], total, TEE_BYTES - total) == TEE_BYTES);
        EXPECT(memcmp(received, pattern, TEE_BYTES) == 0);
    }
    EXPECT(kill(child, SIGKILL) == 0 && waitpid(child, NULL, 0) == child);
}

int main(void)
{
    result = mmap(NULL, sizeof *result, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    (void)signal(SIGPIPE, SIG_IGN);
    for (size_t i = 0; i < BYTES; i++) {
        pattern[i] = (unsigned char)(i % 251 + i / 1009);
    }
    for (scene = scenes; scene < scenes + sizeof scenes / sizeof scenes[0]; scene++) {
        memset(received, 0, sizeof received);
        play();
        printf("%s: ok\n", scene->name);
        (void)fflush(stdout);
    }
    static const struct scene tee_scene = {.name = "tee"};
    scene = &tee_scene;
    play_tee();
    pause_close(&pauser);
    return 0;
}

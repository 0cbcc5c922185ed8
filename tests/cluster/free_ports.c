/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements free_ports of tests/lib/ensemble.bash. `free_ports PID COUNT [OFFSET...]` prints COUNT free loopback ports.
 * For each, port + OFFSET is free too. A background process keeps the ports bound until PID exits, so that no other test
 * gets them. That process does not listen, so a server with SO_REUSEADDR can still bind them.
 */
#include <arpa/inet.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/host/parse.h"

enum {
    /* Stay below the kernel's ephemeral ports, because an outgoing connection could take such a port before the replica
     * binds it. */
    PORT_MIN = 10000,
    PORT_END = 32000,
    PORTS_MAX = 64,
    TRIES_MAX = 100000,
};

static uint16_t number(const char *text, uint64_t max)
{
    uint64_t value = 0;
    CHECK(parse_u64(text, 0, max, &value) == ERR_OK);
    return (uint16_t)value;
}

/* Returns a socket that reserves the port, or -1 on failure. */
static int keep(uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET,
        .sin_port = htons(port),
        .sin_addr.s_addr = htonl(INADDR_LOOPBACK),
    };
    const int is_on = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    CHECK(fd >= 0);
    if (bind(fd, (const struct sockaddr *)&address, sizeof address) != 0) {
        (void)close(fd);
        return -1;
    }
    CHECK(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &is_on, sizeof is_on) == 0);
    return fd;
}

/* Reserves the port and the ports at these offsets from it. Reserves none if one is in use. */
static bool keep_all(uint16_t port, const uint16_t *offsets, int count)
{
    int fds[PORTS_MAX];
    for (int i = 0; i < count; i++) {
        fds[i] = keep((uint16_t)(port + offsets[i]));
        if (fds[i] < 0) {
            while (i > 0) {
                (void)close(fds[--i]);
            }
            return false;
        }
    }
    return true;
}

/* Runs in the background process: detaches from the caller's standard streams, and waits until the process behind this
 * pidfd exits. */
static void stay_until_end_of(int process)
{
    struct pollfd end = {.fd = process, .events = POLLIN};
    int nothing = open("/dev/null", O_RDWR | O_CLOEXEC);
    CHECK(nothing >= 0);
    for (int fd = 0; fd <= 2; fd++) {
        CHECK(dup2(nothing, fd) == fd);
    }
    CHECK(poll(&end, 1, -1) == 1);
}

int main(int argc, char **argv)
{
    uint16_t offsets[PORTS_MAX] = {0};
    if (argc < 3 || argc > 3 + PORTS_MAX) {
        (void)fputs("usage: free_ports PID COUNT [OFFSET...]\n", stderr);
        return 2;
    }
    uint64_t pid = 0;
    CHECK(parse_u64(argv[1], 1, INT32_MAX, &pid) == ERR_OK);
    int process = (int)syscall(SYS_pidfd_open, (pid_t)pid, 0);
    CHECK(process >= 0);
    int missing = number(argv[2], PORTS_MAX);
    for (int i = 3; i < argc; i++) {
        offsets[i - 3] = number(argv[i], UINT16_MAX - PORT_END);
    }
    for (int tries = 0; missing > 0; tries++) {
        uint16_t dice = 0;
        CHECK(tries < TRIES_MAX && getrandom(&dice, sizeof dice, 0) == (ssize_t)sizeof dice);
        uint16_t port = (uint16_t)(PORT_MIN + dice % (PORT_END - PORT_MIN));
        if (keep_all(port, offsets, argc > 3 ? argc - 3 : 1)) {
            missing--;
            (void)printf("%d%c", port, missing > 0 ? ' ' : '\n');
        }
    }
    CHECK(fflush(stdout) == 0);
    if (fork() == 0) {
        stay_until_end_of(process);
    }
    return 0;
}

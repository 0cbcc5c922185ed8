/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_pings PORT SESSIONS RATE SECONDS: ZooKeeper sessions ping this host's replica in turn, RATE times a second in
 * total, without waiting for answers. Prints `ready` when all are connected and waits for a line; then prints the pings
 * sent and answered per second.
 */
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <time.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "tests/lib/connect.h"
#include "tests/lib/load.h"

#define PINGERS_MAX 30000u
#define TIMEOUT_MS  40000u
/* size of a connect request with its length prefix; the answer is shorter */
#define CONNECT_BYTES  49u
#define ANSWER_BYTES   20u
#define PING_NUMBER    0xfffffffeu /* -2 */
#define PING_TYPE      11u
#define PASSWORD_BYTES 16u

/* Opens a session and returns its socket. */
static int session_open(const char *address)
{
    const int one = 1;
    uint8_t packet[CONNECT_BYTES] = {0};
    int fd = connect_to(address);

    put_be32(packet, sizeof packet - 4);
    put_be32(packet + 16, TIMEOUT_MS); /* after protocol and zxid */
    put_be32(packet + 28, PASSWORD_BYTES);
    if (setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) != 0 ||
        send(fd, packet, sizeof packet, MSG_NOSIGNAL) != (ssize_t)sizeof packet ||
        recv(fd, packet, 4, MSG_WAITALL) != 4 || get_be32(packet) > sizeof packet ||
        recv(fd, packet, get_be32(packet), MSG_WAITALL) <= 0) {
        err(1, "session");
    }
    return fd;
}

/* Reads the answers that have arrived, and sends the next ping. Returns the number of bytes read. */
static size_t session_ping(int fd)
{
    uint8_t packet[12];
    uint8_t answers[ANSWER_BYTES * 100];
    ssize_t got = recv(fd, answers, sizeof answers, MSG_DONTWAIT);

    put_be32(packet, sizeof packet - 4);
    put_be32(packet + 4, PING_NUMBER);
    put_be32(packet + 8, PING_TYPE);
    if (got == 0 || (got < 0 && errno != EAGAIN) ||
        send(fd, packet, sizeof packet, MSG_NOSIGNAL) != (ssize_t)sizeof packet) {
        err(1, "the replica has closed a connection");
    }
    return got > 0 ? (size_t)got : 0;
}

int main(int argc, char **argv)
{
    static int sessions[PINGERS_MAX];
    char address[32];
    size_t answered = 0;
    uint64_t sent = 0;

    if (argc != 5) {
        errx(2, "usage: bench_pings PORT SESSIONS RATE SECONDS");
    }
    size_t count = load_number(argv[2], 1, PINGERS_MAX);
    uint64_t rate = load_number(argv[3], 1, 10000000);
    uint64_t length_ms = load_number(argv[4], 1, 3600) * 1000u;
    (void)snprintf(address, sizeof address, "127.0.0.1:%s", argv[1]);
    CHECK(count > 0);
    load_raise_file_limit();
    for (size_t i = 0; i < count; i++) {
        sessions[i] = session_open(address);
    }
    (void)printf("ready\n");
    (void)fflush(stdout);
    (void)getchar();
    uint64_t begun = clock_monotonic_ms();
    for (uint64_t past = 0; past < length_ms; past = clock_monotonic_ms() - begun) {
        const struct timespec rest = {.tv_nsec = 500000};
        for (uint64_t due = past * rate / 1000u; sent < due; sent++) {
            answered += session_ping(sessions[sent % count]);
        }
        (void)nanosleep(&rest, NULL);
    }
    double seconds = (double)(clock_monotonic_ms() - begun) / 1e3;
    (void)printf("sessions=%zu sent_per_s=%.0f answered_per_s=%.0f\n", count,
                 (double)sent / seconds, (double)answered / ANSWER_BYTES / seconds);
    return 0;
}

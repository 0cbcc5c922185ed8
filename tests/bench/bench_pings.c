/* SPDX-License-Identifier: Apache-2.0
 *
 * bench_pings PORT SESSIONS RATE SECONDS: ZooKeeper sessions ping this host's replica in turn, RATE times a second in
 * total, without waiting for answers. Prints `ready` when all are connected and waits for a line; then prints the pings
 * sent and answered per second.
 */
#include <arpa/inet.h>
#include <err.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#include "common/buffer.h"
#include "common/check.h"
#include "common/clock.h"
#include "common/parse.h"

#define TIMEOUT_MS     40000u
#define CONNECT_BYTES  49u /* with its length; the answer is shorter */
#define ANSWER_BYTES   20u
#define PING_NUMBER    0xfffffffeu /* -2 */
#define PING_TYPE      11u
#define PASSWORD_BYTES 16u

static uint64_t number(const char *text, uint64_t max)
{
    uint64_t value = 0;

    if (parse_u64(text, 1, max, &value) != ERR_OK) {
        errx(2, "not a number that fits here: %s", text);
    }
    return value;
}

/* Returns its socket. */
static int session_open(uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    const int one = 1;
    uint8_t packet[CONNECT_BYTES] = {0};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    put_be32(packet, sizeof packet - 4);
    put_be32(packet + 16, TIMEOUT_MS); /* after protocol and zxid */
    put_be32(packet + 28, PASSWORD_BYTES);
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof address) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) != 0 ||
        send(fd, packet, sizeof packet, MSG_NOSIGNAL) != (ssize_t)sizeof packet ||
        recv(fd, packet, 4, MSG_WAITALL) != 4 || get_be32(packet) > sizeof packet ||
        recv(fd, packet, get_be32(packet), MSG_WAITALL) <= 0) {
        err(1, "session");
    }
    return fd;
}

/* Takes the answers that have come, and sends the next ping. Returns the bytes of the answers. */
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
    struct rlimit files = {0};
    size_t answered = 0;
    uint64_t sent = 0;

    if (argc != 5) {
        (void)fprintf(stderr, "usage: bench_pings PORT SESSIONS RATE SECONDS\n");
        return 2;
    }
    uint16_t port = (uint16_t)number(argv[1], UINT16_MAX);
    size_t count = number(argv[2], 30000);
    uint64_t rate = number(argv[3], 10000000);
    uint64_t length_ms = number(argv[4], 3600) * 1000u;
    int *sessions = calloc(count, sizeof *sessions);
    CHECK(sessions != NULL && getrlimit(RLIMIT_NOFILE, &files) == 0);
    files.rlim_cur = files.rlim_max;
    (void)setrlimit(RLIMIT_NOFILE, &files);
    for (size_t i = 0; i < count; i++) {
        sessions[i] = session_open(port);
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
    free(sessions);
    return 0;
}

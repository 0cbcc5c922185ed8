/* SPDX-License-Identifier: Apache-2.0
 *
 * A slow network between network namespaces. It uses /dev/net/tun, because not every kernel has netem.
 *
 *     slow_net [--count CLOCK_FILE] NAMESPACE_FILE DEVICE NAMESPACE_FILE DEVICE...
 *
 * It creates the devices, forwards IP packets between them with a delay, and keeps the packets of each link in order. Two
 * devices are the ends of a cable. With more, the I-th receives the IPv4 packets whose destination ends with the byte I.
 *
 * Prints `ready` when all devices exist. The delay is zero at first. A line `MIN_US JITTER_US` on stdin sets the
 * delay of later packets. The program exits at the end of stdin.
 *
 * --count counts the round trips of the host at the first device, with a logical clock (Lamport). A packet from that host
 * gets the host's clock plus one, and any other packet gets the clock of its sender. A packet that arrives raises the
 * receiver's clock to its own. So the host's clock is the longest chain of round trips so far: requests that are in flight
 * together count once, and a busy machine changes nothing. CLOCK_FILE has 8 bytes and always holds the host's clock.
 */
#include <errno.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/memory.h"
#include "common/host/parse.h"

#define PORTS_MAX    9u
#define COUNTED_PORT 1u
#define PACKET_BYTES 65536u /* more than any MTU */
#define BURST_PACKETS \
    256u /* most packets that are read from a port before the others have their turn */
#define QUEUED_MAX     20000u /* most packets in transit; more are dropped, as in a real network */
#define DESTINATION_AT 19u    /* offset of the destination's last byte in an IPv4 header */
#define DELAY_US_MAX   10000000u
#define IDLE_US        500000u

struct packet {
    STAILQ_ENTRY(packet) link;
    uint64_t due_us;
    uint64_t clock;
    size_t len;
    unsigned char bytes[];
};

/* The packets of one direction between two ports. Only the first can leave, which keeps them in order. */
STAILQ_HEAD(way, packet);

struct net {
    size_t count;
    int fd[PORTS_MAX + 1]; /* ports are numbered from 1 */
    uint64_t clock[PORTS_MAX + 1];
    volatile uint64_t *clock_file; /* NULL without --count */
    struct way way[PORTS_MAX + 1][PORTS_MAX + 1];
    size_t queued;
    uint64_t min_us;
    uint64_t jitter_us;
};

static uint64_t read_clock_us(void)
{
    return clock_monotonic_ns() / 1000;
}

/* ---- devices ---- */

/* Leaves this process in the namespace. */
static int make_device(const char *namespace_file, const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    int namespace = open(namespace_file, O_RDONLY | O_CLOEXEC);

    if (namespace < 0 || setns(namespace, CLONE_NEWNET) != 0) {
        perror(namespace_file);
        exit(1);
    }
    (void)close(namespace);
    int fd = open("/dev/net/tun", O_RDWR | O_CLOEXEC | O_NONBLOCK);
    (void)snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
    if (fd < 0 || ioctl(fd, TUNSETIFF, &request) != 0) {
        perror("/dev/net/tun");
        exit(1);
    }
    return fd;
}

/* ---- packets ---- */

/* Returns the port that the packet is for, or 0 if there is none. */
static size_t destination_of(const struct net *net, size_t from, const unsigned char *bytes,
                             size_t len)
{
    if (net->count == 2) {
        return 3 - from;
    }
    if (len <= DESTINATION_AT || bytes[0] >> 4 != 4) {
        return 0;
    }
    size_t to = bytes[DESTINATION_AT];
    return to <= net->count && to != from ? to : 0;
}

static void take_packets(struct net *net, size_t from)
{
    static unsigned char bytes[PACKET_BYTES];

    for (unsigned i = 0; i < BURST_PACKETS; i++) {
        ssize_t len = read(net->fd[from], bytes, sizeof bytes);
        if (len <= 0) {
            return;
        }
        size_t to = destination_of(net, from, bytes, (size_t)len);
        if (to == 0 || net->queued >= QUEUED_MAX) {
            continue;
        }
        struct packet *packet = xmalloc(sizeof *packet + (size_t)len);
        *packet = (struct packet){
            .due_us = read_clock_us() + net->min_us + (uint64_t)random() % (net->jitter_us + 1),
            .clock = net->clock[from] + (from == COUNTED_PORT),
            .len = (size_t)len,
        };
        memcpy(packet->bytes, bytes, packet->len);
        STAILQ_INSERT_TAIL(&net->way[from][to], packet, link);
        net->queued++;
    }
}

/* Delivers the due packets of one direction. A packet that the receiver does not accept is lost. */
static void deliver(struct net *net, struct way *way, size_t to, uint64_t now_us)
{
    struct packet *packet = NULL;

    while ((packet = STAILQ_FIRST(way)) != NULL && packet->due_us <= now_us) {
        net->clock[to] = MAX(net->clock[to], packet->clock);
        if (net->clock_file != NULL) {
            *net->clock_file = net->clock[COUNTED_PORT];
        }
        if (write(net->fd[to], packet->bytes, packet->len) < 0) {
            CHECK(errno == EAGAIN || errno == ENOBUFS || errno == EIO || errno == EINVAL);
        }
        STAILQ_REMOVE_HEAD(way, link);
        free(packet);
        net->queued--;
    }
}

/* Delivers all due packets. Returns the time until the next is due, or IDLE_US if that is less. */
static uint64_t deliver_all(struct net *net)
{
    uint64_t now_us = read_clock_us();
    uint64_t next_us = now_us + IDLE_US;

    for (size_t from = 1; from <= net->count; from++) {
        for (size_t to = 1; to <= net->count; to++) {
            struct way *way = &net->way[from][to];
            deliver(net, way, to, now_us);
            if (!STAILQ_EMPTY(way)) {
                next_us = MIN(next_us, STAILQ_FIRST(way)->due_us);
            }
        }
    }
    return next_us - now_us;
}

/* ---- the loop ---- */

/* Reads a command from stdin. Returns false at the end of stdin. */
static bool take_command(struct net *net)
{
    char line[64];
    char *space = NULL;

    if (fgets(line, sizeof line, stdin) == NULL) {
        return false;
    }
    line[strcspn(line, "\n")] = '\0';
    space = strchr(line, ' ');
    if (space != NULL) {
        *space = '\0';
    }
    if (space == NULL || parse_u64(line, 0, DELAY_US_MAX, &net->min_us) != ERR_OK ||
        parse_u64(space + 1, 0, DELAY_US_MAX, &net->jitter_us) != ERR_OK) {
        (void)fprintf(stderr, "slow_net: not a delay: %s\n", line);
        exit(1);
    }
    return true;
}

static void run(struct net *net)
{
    struct pollfd poll_fds[PORTS_MAX + 1] = {{.fd = STDIN_FILENO, .events = POLLIN}};
    bool running = true;

    for (size_t i = 1; i <= net->count; i++) {
        poll_fds[i] = (struct pollfd){.fd = net->fd[i], .events = POLLIN};
    }
    while (running) {
        struct timespec timeout = {.tv_nsec = (long)deliver_all(net) * 1000};
        int count = ppoll(poll_fds, net->count + 1, &timeout, NULL);
        CHECK(count >= 0 || errno == EINTR);
        for (size_t i = 1; i <= net->count && count > 0; i++) {
            if ((poll_fds[i].revents & POLLIN) != 0) {
                take_packets(net, i);
            }
        }
        if (count > 0 && poll_fds[0].revents != 0) {
            running = take_command(net);
        }
    }
}

int main(int argc, char **argv)
{
    static struct net net;
    int own_namespace = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);

    if (argc > 2 && strcmp(argv[1], "--count") == 0) {
        net.clock_file = mmap(NULL, sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED,
                              open(argv[2], O_RDWR | O_CLOEXEC), 0);
        CHECK(net.clock_file != MAP_FAILED);
        argc -= 2;
        argv += 2;
    }
    net.count = (size_t)argc / 2;
    if (argc % 2 == 0 || net.count < 1 || net.count > PORTS_MAX) {
        (void)fputs("usage: slow_net [--count CLOCK_FILE] NAMESPACE_FILE DEVICE...\n", stderr);
        return 2;
    }
    /* Make stdin unbuffered, so that no line waits in a buffer where poll cannot see it. */
    CHECK(setvbuf(stdin, NULL, _IONBF, 0) == 0);
    for (size_t from = 1; from <= net.count; from++) {
        net.fd[from] = make_device(argv[2 * from - 1], argv[2 * from]);
        for (size_t to = 1; to <= net.count; to++) {
            STAILQ_INIT(&net.way[from][to]);
        }
    }
    if (net.clock_file != NULL) {
        /* A benchmark adds up the processor time and the memory of all processes in a namespace. */
        CHECK(setns(own_namespace, CLONE_NEWNET) == 0);
    }
    (void)puts("ready");
    (void)fflush(stdout);
    run(&net);
    return 0;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A network cable with a delay, which counts round trips. For peers.sh.
 *
 *     cable HOST_NETNS DEVICE SERVER_NETNS DEVICE MICROSECONDS CLOCK_FILE
 *
 * It counts with a logical clock (Lamport). A packet from the host gets the host's clock plus one, and a packet from the
 * servers gets their clock. A packet that arrives raises the receiver's clock to its own. So the host's clock is the
 * longest chain of round trips so far: requests that are in flight together count once, and a busy machine changes
 * nothing. CLOCK_FILE has 8 bytes and always holds the host's clock.
 */
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/host/parse.h"

#define BURST_PACKETS 256u
#define IDLE_US       500000u

struct packet {
    struct packet *next;
    uint64_t due_us;
    uint64_t clock;
    size_t len;
    char bytes[];
};

/* One end of the cable, with the packets that are on their way from there. */
struct end {
    int fd;
    volatile uint64_t *clock;
    uint64_t tick; /* added to the clock of each packet */
    struct packet *first;
    struct packet *last;
};

static uint64_t read_clock_us(void)
{
    return clock_monotonic_ns() / 1000;
}

static int open_device(const char *netns, const char *name)
{
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};

    CHECK(setns(open(netns, O_RDONLY | O_CLOEXEC), CLONE_NEWNET) == 0);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK | O_CLOEXEC);
    (void)snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
    CHECK(fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0);
    return fd;
}

static void take_packets(struct end *from, uint64_t delay_us)
{
    static char bytes[65536];
    ssize_t len = 0;

    for (unsigned i = 0; i < BURST_PACKETS && (len = read(from->fd, bytes, sizeof bytes)) > 0;
         i++) {
        struct packet *packet = malloc(sizeof *packet + (size_t)len);
        CHECK(packet != NULL);
        *packet = (struct packet){.due_us = read_clock_us() + delay_us,
                                  .clock = *from->clock + from->tick,
                                  .len = (size_t)len};
        memcpy(packet->bytes, bytes, packet->len);
        *(from->first != NULL ? &from->last->next : &from->first) = packet;
        from->last = packet;
    }
}

/* Delivers the packets that are due, and returns the time until the next one is. */
static uint64_t deliver(struct end *from, const struct end *to)
{
    uint64_t now_us = read_clock_us();

    while (from->first != NULL && from->first->due_us <= now_us) {
        struct packet *packet = from->first;
        *to->clock = MAX(*to->clock, packet->clock);
        (void)!write(to->fd, packet->bytes, packet->len); /* A cable may lose packets. */
        from->first = packet->next;
        free(packet);
    }
    return from->first != NULL ? from->first->due_us - now_us : IDLE_US;
}

int main(int argc, char **argv)
{
    uint64_t delay_us = 0;
    uint64_t server_clock = 0;

    CHECK(argc == 7 && parse_u64(argv[5], 0, IDLE_US, &delay_us) == ERR_OK);
    int own_netns = open("/proc/self/ns/net", O_RDONLY | O_CLOEXEC);
    void *shared = mmap(NULL, sizeof(uint64_t), PROT_READ | PROT_WRITE, MAP_SHARED,
                        open(argv[6], O_RDWR | O_CLOEXEC), 0);
    struct end host = {.fd = open_device(argv[1], argv[2]), .clock = shared, .tick = 1};
    struct end servers = {.fd = open_device(argv[3], argv[4]), .clock = &server_clock};
    /* The processes in the servers' namespace count as servers, so leave it. */
    CHECK(shared != MAP_FAILED && setns(own_netns, CLONE_NEWNET) == 0);
    CHECK(puts("ready") >= 0 && fflush(stdout) == 0);
    for (;;) {
        struct pollfd fds[] = {{host.fd, POLLIN, 0}, {servers.fd, POLLIN, 0}};
        take_packets(&host, delay_us);
        take_packets(&servers, delay_us);
        uint64_t up_us = deliver(&host, &servers);
        uint64_t down_us = deliver(&servers, &host);
        (void)ppoll(fds, 2, &(struct timespec){.tv_nsec = (long)MIN(up_us, down_us) * 1000}, NULL);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * `wire_tap FILE` records the traffic of a test's own network namespace until it is killed. It writes only the TCP
 * payloads, in order of arrival. Prints `ready` when it has started to listen.
 */
#include <arpa/inet.h>
#include <linux/if_ether.h>
#include <linux/if_packet.h>
#include <netinet/ip.h>
#include <netinet/tcp.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>

#include "common/base/check.h"
#include "common/base/limits.h"

#define QUEUE_BYTES (64 * (int)MIB)

/* Writes the TCP payload of an IPv4 packet to `to`. */
static void write_content(const uint8_t *bytes, size_t len, FILE *to)
{
    size_t head = len >= sizeof(struct iphdr) ? (size_t)(bytes[0] & 15u) * 4u : len;

    if (len < head + sizeof(struct tcphdr) || bytes[9] != IPPROTO_TCP) {
        return;
    }
    head += (size_t)(bytes[head + 12] >> 4) * 4u;
    if (head < len) {
        CHECK(fwrite(bytes + head, 1, len - head, to) == len - head);
    }
}

int main(int argc, char **argv)
{
    static uint8_t packet[128u * KIB];
    struct sockaddr_ll from = {.sll_family = AF_PACKET};
    socklen_t from_len = sizeof(from);
    int queue_bytes = QUEUE_BYTES;
    int fd = socket(AF_PACKET, SOCK_DGRAM | SOCK_CLOEXEC, htons(ETH_P_ALL));

    CHECK(argc == 2 && fd >= 0);
    FILE *to = fopen(argv[1], "we");
    CHECK(to != NULL);
    CHECK(setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &queue_bytes, sizeof(queue_bytes)) == 0);
    (void)setvbuf(to, NULL, _IONBF, 0);
    (void)puts("ready");
    (void)fflush(stdout);
    for (;;) {
        ssize_t len = recvfrom(fd, packet, sizeof(packet), 0, (struct sockaddr *)&from, &from_len);

        CHECK(len >= 0);
        if (from.sll_protocol == htons(ETH_P_IP)) {
            write_content(packet, (size_t)len, to);
        }
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets the kernel decide whether two addresses overlap, by binding both to one spare port. That covers names,
 * wildcards and IPv4-mapped IPv6 as this host has them set up.
 */
#include "server/host/addresses.h"

#include <errno.h>
#include <inttypes.h>
#include <netdb.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/parse.h"

#define TRIES 3u /* another program may have the spare port on the second address */

/* Returns a bound descriptor, or -1. Uses the first address of the name, as listener.c does. */
static int bind_to(const char *host, const char *port, bool *out_is_used)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV};
    struct addrinfo *list = NULL;

    *out_is_used = false;
    if (getaddrinfo(host, port, &hints, &list) != 0) {
        return -1;
    }
    int fd = socket(list->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && bind(fd, list->ai_addr, list->ai_addrlen) != 0) {
        *out_is_used = errno == EADDRINUSE;
        (void)close(fd);
        fd = -1;
    }
    freeaddrinfo(list);
    return fd;
}

/* True if the hosts cannot share a port. False if an address cannot be bound at all: the later listen reports that. */
static bool collide(const char *host, const char *other_host)
{
    struct sockaddr_storage bound;
    socklen_t len = sizeof bound;
    char port[NI_MAXSERV];
    bool is_used = false;
    int first = bind_to(host, "0", &is_used);

    if (first < 0) {
        return false;
    }
    if (getsockname(first, (struct sockaddr *)&bound, &len) == 0 &&
        getnameinfo((struct sockaddr *)&bound, len, NULL, 0, port, sizeof port, NI_NUMERICSERV) ==
            0) {
        int second = bind_to(other_host, port, &is_used);
        if (second >= 0) {
            (void)close(second);
        }
    }
    (void)close(first);
    return is_used;
}

static bool overlap(const struct config_address *a, const struct config_address *b)
{
    bool has_collided = a->port == b->port;

    for (unsigned i = 0; i < TRIES && has_collided; i++) {
        has_collided = collide(a->host, b->host);
    }
    return has_collided;
}

enum err addresses_check_overlap(const struct config *config, struct buffer *error)
{
    struct config_port ports[CONFIG_PORTS_MAX];
    size_t count = config_list_ports(config, ports);

    for (size_t i = 0; i < count; i++) {
        for (size_t j = 0; j < i; j++) {
            const struct config_address *later = ports[i].address;
            if (overlap(ports[j].address, later)) {
                (void)buffer_printf(error,
                                    "cannot listen on %s:%u (%s): %s has this port on %s; choose "
                                    "another port, or only one of the addresses",
                                    later->host, (unsigned)later->port, ports[i].key, ports[j].key,
                                    ports[j].address->host);
                return ERR_BUSY;
            }
        }
    }
    return ERR_OK;
}

enum err addresses_check_members(const struct config *config, struct buffer *error)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM};

    for (size_t i = 0; i < config->members.count; i++) {
        const struct raft_member *member = &config->members.member[i];
        struct config_address address;
        struct addrinfo *list = NULL;
        if (member->id == config->id ||
            parse_address(member->address, 0, address.host, sizeof address.host, &address.port) !=
                ERR_OK) {
            continue;
        }
        int status = getaddrinfo(address.host, NULL, &hints, &list);
        if (status != 0) {
            (void)buffer_printf(error,
                                "member %" PRIu64 ": cannot resolve %s: %s; correct the name, or "
                                "add it to the DNS or to /etc/hosts",
                                member->id, address.host, gai_strerror(status));
            return ERR_NO_NODE;
        }
        freeaddrinfo(list);
    }
    return ERR_OK;
}

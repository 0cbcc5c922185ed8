/* SPDX-License-Identifier: Apache-2.0
 *
 * One connection to one replica, on top of net/stream.c.
 *
 * Invariant: the struct is freed by the last event of its stream, nowhere else.
 */
#include "fs/client/link.h"

#include <stdlib.h>
#include <string.h>
#include <sys/un.h>

#include "common/check.h"
#include "common/parse.h"

#define LINK_FULL_BYTES (4u * MIB) /* unsent bytes above which calls wait */

struct link {
    struct stream *stream;
    const struct link_events *events;
    void *arg;
};

/* parse_address gives a path for a unix socket. */
static bool is_path(const char *host)
{
    return host[0] == '/';
}

enum err link_check(const char *address, struct buffer *error)
{
    char host[LINK_HOST_BYTES];
    uint16_t port = 0;

    if (address[0] == '\0') {
        (void)buffer_printf(error, "an address in the list of servers is empty");
        return ERR_INVALID;
    }
    if (parse_address(address, LINK_PORT, host, sizeof host, &port) != ERR_OK) {
        (void)buffer_printf(error, "'%s' is not an address (HOST, HOST:PORT or unix:/PATH)",
                            address);
        return ERR_INVALID;
    }
    /* libuv silently truncates a longer path and would connect to another socket. */
    if (is_path(host) && strlen(host) >= sizeof((struct sockaddr_un *)NULL)->sun_path) {
        (void)buffer_printf(error, "the path of the socket '%s' is too long", host);
        return ERR_INVALID;
    }
    return ERR_OK;
}

static void on_connected(void *arg)
{
    struct link *link = arg;

    link->events->connected(link->arg, link);
}

static void on_frame(void *arg, const struct frame *frame)
{
    struct link *link = arg;

    link->events->frame(link->arg, link, frame);
}

static void on_broken(void *arg, enum stream_break what, const char *reason)
{
    struct link *link = arg;

    link->events->broken(link->arg, link, reason, what == STREAM_INSECURE);
}

static void on_closed(void *arg)
{
    struct link *link = arg;
    const struct link_events *events = link->events;
    void *owner = link->arg;

    free(link);
    events->released(owner);
}

struct link *link_open(struct stream_hub *hub, const char *address, size_t attempt,
                       const struct tls_psk *key, const struct link_events *events, void *arg)
{
    static const struct stream_events stream_events = {.is_urgent = true,
                                                       .is_asking = true,
                                                       .connected = on_connected,
                                                       .frame = on_frame,
                                                       .broken = on_broken,
                                                       .closed = on_closed};
    struct link *link = calloc(1, sizeof *link);
    char host[LINK_HOST_BYTES];
    struct stream_target target = {.host = host, .attempt = attempt, .key = key};

    CHECK(parse_address(address, LINK_PORT, host, sizeof host, &target.port) == ERR_OK);
    if (link == NULL) {
        return NULL;
    }
    link->events = events;
    link->arg = arg;
    link->stream = stream_dial(hub, &target, &stream_events, link);
    if (link->stream == NULL) {
        free(link);
        return NULL;
    }
    return link;
}

void link_send(struct link *link, const void *bytes, size_t len)
{
    struct buffer *out = stream_send_begin(link->stream);

    if (out != NULL) {
        stream_send_end(link->stream, buffer_append(out, bytes, len));
    }
}

void link_fail(struct link *link)
{
    stream_send_end(link->stream, ERR_MEMORY);
}

bool link_is_reached(const struct link *link)
{
    return stream_is_reached(link->stream);
}

bool link_is_full(const struct link *link)
{
    return stream_unsent_bytes(link->stream) >= LINK_FULL_BYTES;
}

void link_close(struct link *link)
{
    if (link != NULL) {
        stream_close(link->stream);
    }
}

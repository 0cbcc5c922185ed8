/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a stream: takes over a socket or dials, and starts TLS.
 */
#include <arpa/inet.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/net/stream_internal.h"

#define KEEPALIVE_S 30u

static struct stream *stream_new(struct stream_hub *hub, bool is_unix,
                                 const struct stream_events *events, void *arg)
{
    struct stream *stream = xmalloc(sizeof(*stream));

    *stream = (struct stream){.hub = hub,
                              .events = events,
                              .arg = arg,
                              .rank = events->is_urgent ? STREAM_URGENT : STREAM_ADMITTED};
    int status = is_unix ? uv_pipe_init(hub->loop, &stream->uv.pipe, 0)
                         : uv_tcp_init(hub->loop, &stream->uv.tcp);
    CHECK(status == 0); /* Neither creates a socket yet. */
    stream->uv.handle.data = stream;
    hub->count++;
    return stream;
}

static void set_up_socket(struct stream *stream)
{
    if (!stream_is_unix(stream)) {
        /* Send answers without delay. A failure is harmless. */
        (void)uv_tcp_nodelay(&stream->uv.tcp, 1);
        (void)uv_tcp_keepalive(&stream->uv.tcp, 1, KEEPALIVE_S);
    }
}

static void note_connect_failed(struct stream *stream, int status)
{
    stream->fault = FAULT_CONNECT;
    stream->connect_status = status;
    stream_schedule_flush(stream);
}

static bool is_unix_socket(int fd)
{
    int domain = 0;
    socklen_t len = sizeof(domain);

    return getsockopt(fd, SOL_SOCKET, SO_DOMAIN, &domain, &len) == 0 && domain == AF_UNIX;
}

struct stream *stream_accept(struct stream_hub *hub, int fd, const struct stream_events *events,
                             void *arg)
{
    bool is_unix = is_unix_socket(fd);
    struct stream *stream = stream_new(hub, is_unix, events, arg);
    int status = is_unix ? uv_pipe_open(&stream->uv.pipe, fd) : uv_tcp_open(&stream->uv.tcp, fd);

    if (status == 0) {
        stream->connection = CONNECTION_UP;
        stream->rank = events->is_urgent ? STREAM_URGENT : STREAM_NEW;
        set_up_socket(stream);
    } else {
        (void)close(fd);
        note_connect_failed(stream, status);
    }
    /* This function must not invoke callbacks, so failures are reported at the next flush. */
    stream_start_reading(stream);
    stream_schedule_flush(stream);
    return stream;
}

void stream_limit_kernel_queue(struct stream *stream, size_t bytes)
{
    const int value = (int)bytes;

    /* Without the option only the delays are longer. */
    (void)setsockopt(stream_fd(stream), IPPROTO_TCP, TCP_NOTSENT_LOWAT, &value, sizeof(value));
}

/* ---- TLS ---- */

/* Starts the TLS handshake on the client side, which sends the first message. */
static void begin_handshake(struct stream *stream)
{
    struct buffer nothing = {0};

    if (tls_take(stream->tls, NULL, 0, &nothing, &stream->encrypted) == TLS_FAILED) {
        stream->fault = FAULT_UNSENDABLE;
    }
    stream_schedule_flush(stream);
}

void stream_offer_tls(struct stream *stream, const struct tls_server *server)
{
    stream->security = SECURITY_OFFERED;
    stream->offered_tls = server;
}

void stream_begin_tls(struct stream *stream, const struct tls_psk *key,
                      const struct tls_server *server)
{
    CHECK(stream->tls == NULL && stream->encrypted.len == 0);
    stream->tls = key != NULL ? tls_new_client(key) : tls_new_server(server);
    stream->security = SECURITY_NEXT;
    stream->encrypted = stream->out; /* earlier output goes out unencrypted */
    stream->out = (struct buffer){0};
    if (key != NULL) {
        begin_handshake(stream);
    }
}

/* ---- dialing ---- */

static void on_connect(uv_connect_t *request, int status)
{
    struct stream *stream = request->data;

    if (stream_is_over(stream)) {
        return;
    }
    stream->hub->is_busy = true;
    if (status != 0) {
        stream_fail(stream, STREAM_CONNECT_FAILED, uv_strerror(status));
        return;
    }
    stream->connection = CONNECTION_REACHED;
    set_up_socket(stream);
    stream_start_reading(stream);
    if (stream_is_over(stream)) {
        return;
    }
    if (stream->tls != NULL) {
        begin_handshake(stream);
    } else {
        stream->connection = CONNECTION_UP;
        stream->events->connected(stream->arg);
    }
}

static int dial_address(struct stream *stream, const struct sockaddr *address)
{
    stream->connect.data = stream;
    return uv_tcp_connect(&stream->connect, &stream->uv.tcp, address, on_connect);
}

static void on_resolve_closed(uv_handle_t *handle)
{
    struct stream *stream = handle->data;

    stream->is_resolving = false;
    stream_release(stream);
}

void stream_stop_resolving(struct stream *stream)
{
    uv_handle_t *answered = (uv_handle_t *)&stream->resolve.answered;

    if (stream->is_resolving && !uv_is_closing(answered)) {
        lookup_leave(&stream->resolve);
        uv_close(answered, on_resolve_closed);
    }
}

static void on_resolved(uv_async_t *answered)
{
    struct stream *stream = answered->data;
    int status = lookup_take(&stream->resolve);

    if (status == 0 && !stream_is_over(stream)) {
        status = dial_address(stream, &stream->resolve.address.any);
    }
    stream_stop_resolving(stream);
    if (status != 0) {
        stream_fail(stream, STREAM_CONNECT_FAILED, uv_strerror(status));
    }
}

static bool parse_ip(const char *host, uint16_t port, union lookup_address *out)
{
    return uv_ip4_addr(host, port, &out->v4) == 0 || uv_ip6_addr(host, port, &out->v6) == 0;
}

static int dial_host(struct stream *stream, const char *host, uint16_t port)
{
    union lookup_address address;

    if (parse_ip(host, port, &address)) {
        return dial_address(stream, &address.any);
    }
    int status = uv_async_init(stream->hub->loop, &stream->resolve.answered, on_resolved);
    if (status != 0) {
        return status;
    }
    stream->resolve.answered.data = stream;
    stream->is_resolving = true;
    return lookup_join(&stream->hub->lookups, host, port, &stream->resolve);
}

struct stream *stream_dial(struct stream_hub *hub, const struct stream_target *to,
                           const struct stream_events *events, void *arg)
{
    bool is_unix = to->host[0] == '/';
    struct tls *tls = to->key != NULL ? tls_new_client(to->key) : NULL;
    struct stream *stream = stream_new(hub, is_unix, events, arg);

    stream->tls = tls;
    stream->security = tls != NULL ? SECURITY_HANDSHAKE : SECURITY_PLAIN;
    if (is_unix) {
        stream->connect.data = stream;
        /* libuv reports any error to on_connect. */
        uv_pipe_connect(&stream->connect, &stream->uv.pipe, to->host, on_connect);
        return stream;
    }
    int status = dial_host(stream, to->host, to->port);
    if (status != 0) {
        note_connect_failed(stream, status);
    }
    return stream;
}

void stream_note_worked(struct stream *stream)
{
    lookup_note_worked(&stream->hub->lookups, &stream->resolve);
}

/* A socket on [::] shows an IPv4 peer as ::ffff:a.b.c.d, which a host with bindv6only cannot dial. */
static void unmap(union lookup_address *address)
{
    union lookup_address plain = {.v6 = {0}};

    if (address->any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&address->v6.sin6_addr)) {
        plain.v4.sin_family = AF_INET;
        memcpy(&plain.v4.sin_addr, &address->v6.sin6_addr.s6_addr[12], sizeof(plain.v4.sin_addr));
        *address = plain;
    }
}

void stream_note_peer(struct stream *stream, const char *host, uint16_t port)
{
    union lookup_address address = {.v6 = {0}};
    union lookup_address literal;
    int len = sizeof(address);

    if (!parse_ip(host, port, &literal) &&
        uv_tcp_getpeername(&stream->uv.tcp, &address.any, &len) == 0) {
        unmap(&address);
        address.v4.sin_port = htons(port); /* sin6_port is at the same place */
        lookup_suggest(&stream->hub->lookups, host, port, &address);
    }
}

void stream_hub_resolve(struct stream_hub *hub, const char *host, uint16_t port)
{
    union lookup_address address;

    if (host[0] != '/' && !parse_ip(host, port, &address)) {
        (void)lookup_join(&hub->lookups, host, port, NULL);
    }
}

/* ---- queries ---- */

bool stream_is_key_refused(const struct stream *stream)
{
    return stream->tls != NULL && tls_is_key_refused(stream->tls);
}

int stream_fd(const struct stream *stream)
{
    uv_os_fd_t fd = -1;

    return uv_fileno(&stream->uv.handle, &fd) == 0 ? fd : -1;
}

bool stream_is_reached(const struct stream *stream)
{
    /* Use our own state, because uv_is_writable is already true while the stream is still connecting. */
    return stream->connection != CONNECTION_DIALING;
}

bool stream_is_unix(const struct stream *stream)
{
    return stream->uv.handle.type == UV_NAMED_PIPE;
}

void stream_address(const struct stream *stream, char *to, size_t to_bytes)
{
    struct sockaddr_storage address = {0};
    int len = sizeof(address);
    char host[INET6_ADDRSTRLEN] = "";
    const struct sockaddr_in *v4 = (const struct sockaddr_in *)(const void *)&address;
    const struct sockaddr_in6 *v6 = (const struct sockaddr_in6 *)(const void *)&address;

    (void)snprintf(to, to_bytes, "%s", stream_is_unix(stream) ? "unix" : "?");
    if (stream_is_unix(stream) ||
        uv_tcp_getpeername(&stream->uv.tcp, (struct sockaddr *)&address, &len) != 0) {
        return;
    }
    if (address.ss_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr)) {
        /* An IPv4 client has connected to an IPv6 socket. Print the plain IPv4 address, because ACLs and limits use
         * that form. */
        (void)inet_ntop(AF_INET, &v6->sin6_addr.s6_addr[12], host, sizeof(host));
        (void)snprintf(to, to_bytes, "%s:%u", host, (unsigned)ntohs(v6->sin6_port));
    } else if (address.ss_family == AF_INET && uv_ip4_name(v4, host, sizeof(host)) == 0) {
        (void)snprintf(to, to_bytes, "%s:%u", host, (unsigned)ntohs(v4->sin_port));
    } else if (address.ss_family == AF_INET6 && uv_ip6_name(v6, host, sizeof(host)) == 0) {
        (void)snprintf(to, to_bytes, "[%s]:%u", host, (unsigned)ntohs(v6->sin6_port));
    }
}

bool stream_resolved_address(const struct stream *stream, char *to, size_t to_bytes)
{
    return uv_ip_name(&stream->resolve.address.any, to, to_bytes) == 0;
}

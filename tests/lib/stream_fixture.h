/* SPDX-License-Identifier: Apache-2.0
 *
 * An event loop with a hub of streams, and TCP sockets on the loopback. An error fails the cmocka test.
 */
#pragma once

#include <netinet/in.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/net/stream.h"
#include "server/net/listener.h"
#include "tests/lib/asserts.h"

#define WAIT_MS 20000u

static uv_loop_t loop;
static struct stream_hub hub;

static inline void streams_init(void)
{
    assert_int_equal(uv_loop_init(&loop), 0);
    stream_hub_init(&hub, &loop);
}

static inline void streams_iteration(void)
{
    stream_hub_resume(&hub);
    (void)stream_hub_flush(&hub);
    (void)uv_run(&loop, UV_RUN_NOWAIT);
}

#define ITERATION_UNTIL(condition)                                                              \
    for (uint64_t end_ms = clock_monotonic_ms() + WAIT_MS; !(condition); streams_iteration()) { \
        assert_true(clock_monotonic_ms() < end_ms);                                             \
    }

/* Closes the listener and the loop. All streams must be closed or closing. */
static inline void streams_done(struct listener *listener)
{
    listener_close(listener);
    ITERATION_UNTIL(hub.count == 0 && !uv_loop_alive(&loop));
    stream_hub_done(&hub);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static inline struct sockaddr_in loopback(uint16_t port)
{
    return (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

/* Returns a socket that reserves a free port. A listener can still open that port, because both reuse addresses. */
static inline int reserve_port(uint16_t *out_port)
{
    struct sockaddr_in address = loopback(0);
    socklen_t len = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(bind(fd, (const struct sockaddr *)&address, len), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)), 0);
    *out_port = ntohs(address.sin_port);
    return fd;
}

static inline struct listener *listen_on_free_port(uint16_t *out_port)
{
    struct listener *listener = NULL;
    int fd = reserve_port(out_port);

    assert_ok(listener_open_tcp(&loop, "127.0.0.1", *out_port, &listener, &(struct buffer){0}));
    (void)close(fd);
    return listener;
}

static inline int connect_to(uint16_t port)
{
    struct sockaddr_in address = loopback(port);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(connect(fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    return fd;
}

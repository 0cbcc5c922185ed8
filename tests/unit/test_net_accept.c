/* SPDX-License-Identifier: Apache-2.0
 *
 * Accepting connections: a failure costs the connection at hand, not those that come later.
 *
 * link: -Wl,--wrap=calloc,--wrap=accept4
 */
#include "server/net/client_conn.h"

#include <errno.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include "server/net/listener.h"
#include "server/net/peer_conn.h"
#include "tests/lib/test.h"

#define CONNECTIONS 3u
#define ROUNDS_MAX  100000

void *__wrap_calloc(size_t count, size_t bytes);
void *__real_calloc(size_t count, size_t bytes);
int __wrap_accept4(int fd, struct sockaddr *address, socklen_t *len, int flags);
int __real_accept4(int fd, struct sockaddr *address, socklen_t *len, int flags);

static size_t good_callocs = SIZE_MAX; /* this many callocs succeed, then all fail */
static unsigned bad_accepts;           /* this many accepts fail with accept_errno */
static int accept_errno;

void *__wrap_calloc(size_t count, size_t bytes)
{
    if (good_callocs == 0) {
        return NULL;
    }
    good_callocs -= good_callocs == SIZE_MAX ? 0 : 1;
    return __real_calloc(count, bytes);
}

int __wrap_accept4(int fd, struct sockaddr *address, socklen_t *len, int flags)
{
    if (bad_accepts > 0) {
        bad_accepts--;
        errno = accept_errno;
        return -1;
    }
    return __real_accept4(fd, address, len, flags);
}

struct fixture {
    uv_loop_t loop;
    struct stream_hub hub;
    struct listener *listener;
    struct sockaddr_in address;
    int taken; /* the last descriptor that take() got; -1: none */
};

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct buffer error = {0};
    socklen_t len = sizeof(fixture->address);
    int holder = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int on = 1;

    assert_non_null(fixture);
    fixture->taken = -1;
    fixture->address.sin_family = AF_INET;
    fixture->address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_int_equal(bind(holder, (const struct sockaddr *)&fixture->address, len), 0);
    assert_int_equal(getsockname(holder, (struct sockaddr *)&fixture->address, &len), 0);
    assert_int_equal(setsockopt(holder, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), 0);
    assert_int_equal(uv_loop_init(&fixture->loop), 0);
    assert_int_equal(stream_hub_init(&fixture->hub, &fixture->loop), ERR_OK);
    assert_int_equal(listener_open_tcp(&fixture->loop, "127.0.0.1",
                                       ntohs(fixture->address.sin_port), &fixture->listener,
                                       &error),
                     ERR_OK);
    (void)close(holder);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    listener_close(fixture->listener);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    stream_hub_done(&fixture->hub);
    assert_int_equal(uv_loop_close(&fixture->loop), 0);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static int connect_to(const struct fixture *fixture)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

    assert_int_equal(
        connect(fd, (const struct sockaddr *)&fixture->address, sizeof(fixture->address)), 0);
    return fd;
}

/* Runs the loop until the other side has closed the connection. */
static void expect_closed(struct fixture *fixture, int fd)
{
    ssize_t len = -1;
    char byte = 0;

    for (int round = 0; round < ROUNDS_MAX && len < 0; round++) {
        (void)uv_run(&fixture->loop, UV_RUN_NOWAIT);
        len = recv(fd, &byte, 1, MSG_DONTWAIT);
        assert_true(len >= 0 || errno == EAGAIN || errno == ECONNRESET);
        len = len < 0 && errno == ECONNRESET ? 0 : len;
    }
    assert_int_equal(len, 0);
    (void)close(fd);
}

/* Each allocation on the way fails once, for several connections one after the other. */
static void expect_all_served(struct fixture *fixture, void (*accept_it)(void *arg, int fd),
                              void *arg)
{
    assert_int_equal(listener_start(fixture->listener, accept_it, arg), ERR_OK);
    for (size_t i = 0; i < CONNECTIONS; i++) {
        int fd = connect_to(fixture);
        good_callocs = i % 2;
        expect_closed(fixture, fd);
        good_callocs = SIZE_MAX;
    }
}

TEST_F(clients_are_accepted_after_one_without_memory)
{
    struct client_conns *conns =
        client_conns_new(&fixture->hub, /* replica */ NULL, /* plain_everywhere */ false,
                         /* certificates */ NULL);

    assert_non_null(conns);
    expect_all_served(fixture, client_conns_accept, conns);
    assert_int_equal(client_conns_count(conns), 0);
    client_conns_free(conns);
}

TEST_F(replicas_are_accepted_after_one_without_memory)
{
    const struct handshake_self self = {.key_count = 1};
    const struct bulk_events bulk = {.arg = NULL};
    struct peer_conns *conns = peer_conns_new(&fixture->hub, /* replica */ NULL, &self, &bulk);

    assert_non_null(conns);
    expect_all_served(fixture, peer_conns_accept, conns);
    assert_int_equal(peer_conns_count(conns), 0);
    peer_conns_free(conns);
}

static void take(void *arg, int fd)
{
    struct fixture *fixture = arg;

    fixture->taken = fd;
}

TEST_F(a_connection_waits_while_there_is_no_descriptor_for_it)
{
    static const int errors[] = {EMFILE, ENFILE, ENOBUFS, ENOMEM};

    assert_int_equal(listener_start(fixture->listener, take, fixture), ERR_OK);
    for (size_t i = 0; i < sizeof(errors) / sizeof(errors[0]); i++) {
        int fd = connect_to(fixture);
        accept_errno = errors[i];
        bad_accepts = 1;
        (void)uv_run(&fixture->loop, UV_RUN_ONCE);
        assert_int_equal(bad_accepts, 0);
        assert_int_equal(fixture->taken, -1);
        (void)uv_run(&fixture->loop, UV_RUN_ONCE); /* the listener pauses instead of spinning */
        while (fixture->taken < 0) {
            (void)uv_run(&fixture->loop, UV_RUN_ONCE);
        }
        (void)close(fixture->taken);
        fixture->taken = -1;
        (void)close(fd);
    }
}

TEST_F(a_connection_that_failed_does_not_hold_up_the_next)
{
    int fd = connect_to(fixture);

    assert_int_equal(listener_start(fixture->listener, take, fixture), ERR_OK);
    accept_errno = ECONNABORTED;
    bad_accepts = 2;
    (void)uv_run(&fixture->loop, UV_RUN_ONCE);
    assert_true(fixture->taken >= 0);
    (void)close(fixture->taken);
    (void)close(fd);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of accepting connections. If an accept fails, only that connection is lost, and the listener keeps working.
 *
 * link: -Wl,--wrap=accept4
 */
#include "server/net/listener.h"

#include <errno.h>

#include "tests/lib/stream_fixture.h"

int __wrap_accept4(int fd, struct sockaddr *address, socklen_t *len, int flags);
int __real_accept4(int fd, struct sockaddr *address, socklen_t *len, int flags);

static unsigned bad_accepts; /* this many accepts fail with accept_errno */
static int accept_errno;

int __wrap_accept4(int fd, struct sockaddr *address, socklen_t *len, int flags)
{
    if (bad_accepts > 0) {
        bad_accepts--;
        errno = accept_errno;
        return -1;
    }
    return __real_accept4(fd, address, len, flags);
}

static struct listener *listener;
static uint16_t port;
static int accepted; /* the last descriptor that on_accept got; -1: none */

static int setup(UNUSED void **state)
{
    accepted = -1;
    streams_init();
    listener = listen_on_free_port(&port);
    return 0;
}

static int teardown(UNUSED void **state)
{
    streams_done(listener);
    return 0;
}

FIXTURE(void, setup, teardown);

static void on_accept(UNUSED void *arg, int fd)
{
    accepted = fd;
}

TEST_F(a_connection_waits_while_there_is_no_descriptor_for_it)
{
    static const int errors[] = {EMFILE, ENFILE, ENOBUFS, ENOMEM};

    assert_ok(listener_start(listener, on_accept, NULL));
    for (size_t i = 0; i < COUNT(errors); i++) {
        int fd = connect_to(port);
        accept_errno = errors[i];
        bad_accepts = 1;
        (void)uv_run(&loop, UV_RUN_ONCE);
        assert_int_equal(bad_accepts, 0);
        assert_int_equal(accepted, -1);
        (void)uv_run(&loop, UV_RUN_ONCE); /* the listener pauses instead of spinning */
        while (accepted < 0) {
            (void)uv_run(&loop, UV_RUN_ONCE);
        }
        (void)close(accepted);
        accepted = -1;
        (void)close(fd);
    }
}

TEST_F(a_connection_that_failed_does_not_hold_up_the_next)
{
    int fd = connect_to(port);

    assert_ok(listener_start(listener, on_accept, NULL));
    accept_errno = ECONNABORTED;
    bad_accepts = 2;
    (void)uv_run(&loop, UV_RUN_ONCE);
    assert_true(accepted >= 0);
    (void)close(accepted);
    (void)close(fd);
}

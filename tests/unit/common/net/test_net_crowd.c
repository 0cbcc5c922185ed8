/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a hub with more readable sockets than an iteration can serve.
 */
#include <poll.h>

#include "tests/lib/stream_fixture.h"

#define PEERS 40u

static struct peer {
    struct stream *stream;
    int fd;
} peers[PEERS];

static size_t served[2 * PEERS]; /* the numbers of the peers, in the order of their frames */
static size_t served_count;

static enum frame_state cut_byte(UNUSED void *arg, const uint8_t *bytes, UNUSED size_t len,
                                 struct frame *out)
{
    *out = (struct frame){.message = bytes, .message_len = 1, .total_len = 1};
    return FRAME_WHOLE;
}

static void on_frame(void *arg, UNUSED const struct frame *frame)
{
    served[served_count++] = (size_t)((struct peer *)arg - peers);
}

static void on_closed(UNUSED void *arg)
{
}

static int setup(UNUSED void **state)
{
    static const struct stream_events events = {
        .cut = cut_byte, .frame = on_frame, .closed = on_closed};

    streams_init();
    hub.iteration_ns = 0; /* Each phase serves one stream. */
    served_count = 0;
    for (size_t i = 0; i < PEERS; i++) {
        int fds[2];
        assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, fds), 0);
        peers[i] = (struct peer){stream_accept(&hub, fds[0], &events, &peers[i]), fds[1]};
    }
    ITERATION_UNTIL(!stream_hub_flush(&hub));
    streams_iteration();
    return 0;
}

static int teardown(UNUSED void **state)
{
    for (size_t i = 0; i < PEERS; i++) {
        stream_close(peers[i].stream);
        (void)close(peers[i].fd);
    }
    streams_done(NULL);
    return 0;
}

FIXTURE(void, setup, teardown);

static void speak(size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        assert_int_equal(write(peers[i].fd, "x", 1), 1);
    }
}

TEST_F(sockets_that_wait_are_not_polled_again)
{
    speak(0, PEERS);
    streams_iteration();
    hub.is_suspended = true;
    streams_iteration(); /* libuv removes a socket from its poll at the next report. */
    assert_int_equal(served_count, 1);
    assert_int_equal(poll(&(struct pollfd){.fd = uv_backend_fd(&loop), .events = POLLIN}, 1, 0), 0);
    hub.is_suspended = false;
    ITERATION_UNTIL(served_count == PEERS);
}

TEST_F(new_connections_are_served_newest_first)
{
    speak(0, PEERS);
    ITERATION_UNTIL(served_count == PEERS);
    for (size_t i = 1; i < PEERS; i++) {
        assert_int_equal(served[i], PEERS - i);
    }
}

TEST_F(an_admitted_connection_passes_a_crowd_of_new_ones)
{
    speak(0, 1);
    ITERATION_UNTIL(served_count == 1);
    speak(1, PEERS);
    speak(0, 1);
    ITERATION_UNTIL(served_count == PEERS + 1);
    assert_true(served[1] == 0 ||
                served[2] == 0); /* One new connection may fit into its iteration. */
}

TEST_F(long_outputs_get_few_iterations_while_admitted_connections_wait)
{
    size_t iterations = 0;
    size_t bulk_iterations = 0;

    speak(0, PEERS);
    ITERATION_UNTIL(served_count == PEERS);
    speak(0, PEERS);
    for (; served_count < 2 * PEERS - 2; iterations++) {
        streams_iteration();
        bulk_iterations += stream_hub_allows_bulk(&hub);
    }
    assert_in_range(bulk_iterations, 1, iterations / 4);
    ITERATION_UNTIL(served_count == 2 * PEERS && !stream_hub_flush(&hub));
    assert_true(stream_hub_allows_bulk(&hub));
}

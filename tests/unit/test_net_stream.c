/* SPDX-License-Identifier: Apache-2.0
 *
 * A stream against a plain TCP socket of the test, on the loopback: frames in any pieces, bad
 * bytes, full queues, both ways of ending.
 */
#include "net/stream.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <unistd.h>

#include <signal.h>

#include "common/limits.h"
#include "common/wire.h"
#include "server/net/listener.h"
#include "tests/lib/stream_turn.h"
#include "tests/lib/test.h"

struct fixture {
    uv_loop_t loop;
    struct stream_hub hub;
    struct listener *listener;
    struct stream *stream; /* the accepted side; NULL: not yet, or closed */
    int fd;                /* the test's side */
    int frames;
    uint64_t last_sequence;
    bool pause_after_frame;
    bool broken;
    enum stream_break what;
    bool closed;
};

static void on_frame(void *arg, const struct frame *frame)
{
    struct fixture *fixture = arg;

    fixture->frames++;
    fixture->last_sequence = frame->raw_len == 8 ? get_be64(frame->raw) : 0;
    if (fixture->pause_after_frame) {
        stream_pause(fixture->stream);
    }
}

static void on_broken(void *arg, enum stream_break what, const char *reason)
{
    struct fixture *fixture = arg;

    assert_non_null(reason);
    assert_false(fixture->broken);
    fixture->broken = true;
    fixture->what = what;
    stream_close(fixture->stream);
}

static void on_closed(void *arg)
{
    struct fixture *fixture = arg;

    assert_false(fixture->closed);
    fixture->closed = true;
    fixture->stream = NULL;
}

static const struct stream_events events = {
    .frame = on_frame, .broken = on_broken, .closed = on_closed};

static void accept_it(void *arg, int fd)
{
    struct fixture *fixture = arg;

    fixture->stream = stream_accept(&fixture->hub, fd, &events, fixture);
    assert_non_null(fixture->stream);
}

/* A socket that keeps a free port for a listener, as both may reuse addresses. */
static int hold_port(uint16_t *port)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t len = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int on = 1;

    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    assert_int_equal(bind(fd, (const struct sockaddr *)&address, len), 0);
    assert_int_equal(getsockname(fd, (struct sockaddr *)&address, &len), 0);
    assert_int_equal(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)), 0);
    *port = ntohs(address.sin_port);
    return fd;
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct sockaddr_in address = {.sin_family = AF_INET};
    struct buffer error = {0};
    uint16_t port = 0;
    int holder = hold_port(&port);

    assert_non_null(fixture);
    assert_int_equal(uv_loop_init(&fixture->loop), 0);
    assert_int_equal(stream_hub_init(&fixture->hub, &fixture->loop), ERR_OK);
    assert_int_equal(
        listener_open_tcp(&fixture->loop, "127.0.0.1", port, &fixture->listener, &error), ERR_OK);
    assert_int_equal(listener_start(fixture->listener, accept_it, fixture), ERR_OK);
    (void)close(holder);
    fixture->fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    address.sin_port = htons(port);
    assert_int_equal(connect(fixture->fd, (const struct sockaddr *)&address, sizeof(address)), 0);
    TURN_UNTIL(fixture, fixture->stream != NULL);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    if (fixture->stream != NULL) {
        stream_close(fixture->stream);
    }
    listener_close(fixture->listener);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    stream_hub_done(&fixture->hub);
    assert_int_equal(uv_loop_close(&fixture->loop), 0);
    if (fixture->fd >= 0) {
        (void)close(fixture->fd);
    }
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

/* A frame with a number as its raw bytes. */
static void append_frame(struct buffer *out, uint64_t sequence)
{
    uint8_t raw[8];

    put_be64(raw, sequence);
    Wire__PeerMessage *message =
        WIRE(PeerMessage, peer_message, .body_case = WIRE__PEER_MESSAGE__BODY_TOUCHED,
             .touched = WIRE(Touched, touched, ));
    assert_int_equal(wire_frame(&message->base, raw, sizeof(raw), out), ERR_OK);
}

static void write_all(int fd, const uint8_t *bytes, size_t len)
{
    assert_int_equal(send(fd, bytes, len, MSG_NOSIGNAL), (ssize_t)len);
}

TEST_F(frames_in_pieces_of_one_byte_arrive_whole)
{
    struct buffer bytes = {0};

    append_frame(&bytes, 1);
    append_frame(&bytes, 2);
    for (size_t i = 0; i < bytes.len; i++) {
        write_all(fixture->fd, bytes.data + i, 1);
        TURN(fixture);
    }
    TURN_UNTIL(fixture, fixture->frames == 2);
    assert_int_equal(fixture->last_sequence, 2);
    assert_false(fixture->broken);
    buffer_done(&bytes);
}

TEST_F(a_paused_stream_keeps_its_frames_until_it_is_resumed)
{
    struct buffer bytes = {0};

    fixture->pause_after_frame = true;
    for (uint64_t i = 1; i <= 3; i++) {
        append_frame(&bytes, i);
    }
    write_all(fixture->fd, bytes.data, bytes.len);
    TURN_UNTIL(fixture, fixture->frames == 1);
    for (int i = 0; i < 100; i++) {
        TURN(fixture);
    }
    assert_int_equal(fixture->frames, 1);
    stream_resume(fixture->stream);
    TURN_UNTIL(fixture, fixture->frames == 2);
    stream_resume(fixture->stream);
    TURN_UNTIL(fixture, fixture->frames == 3);
    assert_int_equal(fixture->last_sequence, 3);
    buffer_done(&bytes);
}

TEST_F(bytes_that_are_no_frame_break_the_stream)
{
    write_all(fixture->fd, (const uint8_t *)"GET / HTTP/1.1\r\n", 16);
    TURN_UNTIL(fixture, fixture->closed);
    assert_int_equal(fixture->what, STREAM_MALFORMED);
    assert_int_equal(fixture->frames, 0);
}

TEST_F(a_frame_of_two_gib_breaks_the_stream_at_its_header)
{
    uint8_t header[8] = {0xD1, 'Q', 'F', 1, 0x80, 0, 0, 0};

    write_all(fixture->fd, header, sizeof(header));
    TURN_UNTIL(fixture, fixture->closed);
    assert_int_equal(fixture->what, STREAM_MALFORMED);
}

TEST_F(the_end_within_a_frame_is_told_apart_from_the_end_between_two)
{
    struct buffer bytes = {0};

    append_frame(&bytes, 1);
    append_frame(&bytes, 2);
    write_all(fixture->fd, bytes.data, bytes.len - 3);
    (void)close(fixture->fd);
    fixture->fd = -1;
    TURN_UNTIL(fixture, fixture->closed);
    assert_int_equal(fixture->frames, 1);
    assert_int_equal(fixture->what, STREAM_MALFORMED);
    buffer_done(&bytes);
}

TEST_F(the_end_between_two_frames_is_a_polite_one)
{
    struct buffer bytes = {0};

    append_frame(&bytes, 1);
    write_all(fixture->fd, bytes.data, bytes.len);
    (void)close(fixture->fd);
    fixture->fd = -1;
    TURN_UNTIL(fixture, fixture->closed);
    assert_int_equal(fixture->frames, 1);
    assert_int_equal(fixture->what, STREAM_CLOSED);
    buffer_done(&bytes);
}

TEST_F(a_peer_that_never_reads_is_closed_at_the_limit)
{
    size_t packed = 0;

    while (packed < 4u * SEND_QUEUE_BYTES_MAX) {
        struct buffer *out = stream_send_begin(fixture->stream);
        size_t before = out != NULL ? out->len : 0;

        if (out == NULL) {
            break;
        }
        assert_non_null(buffer_reserve(out, MIB));
        memset(out->data + out->len, 0, MIB);
        out->len += MIB;
        packed += out->len - before;
        stream_send_end(fixture->stream, ERR_OK);
        assert_true(stream_unsent_bytes(fixture->stream) <= SEND_QUEUE_BYTES_MAX + MIB);
    }
    TURN_UNTIL(fixture, fixture->closed);
    assert_int_equal(fixture->what, STREAM_FULL);
}

static void send_bytes(struct fixture *fixture, size_t len)
{
    struct buffer *out = stream_send_begin(fixture->stream);

    assert_non_null(out);
    assert_non_null(buffer_reserve(out, len));
    memset(out->data + out->len, 0, len);
    out->len += len;
    stream_send_end(fixture->stream, ERR_OK);
}

TEST_F(answers_of_equal_length_that_are_read_are_progress)
{
    char answer[64];
    bool is_slow = false;

    for (int i = 0; i < 5; i++) {
        send_bytes(fixture, sizeof(answer));
        assert_true(stream_moves(fixture->stream, &is_slow) || i == 0);
        assert_false(is_slow);
        (void)stream_hub_flush(&fixture->hub);
        assert_int_equal(recv(fixture->fd, answer, sizeof(answer), MSG_WAITALL), sizeof(answer));
    }
}

TEST_F(bytes_that_are_read_are_progress_however_many_are_left)
{
    static char some[64u * KIB];
    size_t unsent = 0;
    bool is_slow = false;

    send_bytes(fixture, 8u * MIB);
    for (int i = 0; i < TURNS_MAX && stream_moves(fixture->stream, &is_slow); i++) {
        TURN(fixture);
    }
    assert_false(stream_moves(fixture->stream, &is_slow)); /* The other side reads nothing. */
    assert_false(is_slow);
    unsent = stream_unsent_bytes(fixture->stream);
    send_bytes(fixture, 4u * MIB); /* More than the other side reads now. */
    for (int i = 0; i < TURNS_MAX && !stream_moves(fixture->stream, &is_slow); i++) {
        assert_true(recv(fixture->fd, some, sizeof(some), MSG_DONTWAIT) > 0 || errno == EAGAIN);
        TURN(fixture);
    }
    assert_true(is_slow);
    assert_true(stream_unsent_bytes(fixture->stream) > unsent);
}

TEST_F(output_sent_early_arrives_once_and_in_order)
{
    const size_t large = 6u * MIB; /* more than the kernel takes at once */
    struct buffer sent = {0};
    struct buffer got = {0};

    for (uint64_t i = 0; sent.len < large; i++) {
        assert_int_equal(buffer_append_be64(&sent, i), ERR_OK);
    }
    assert_non_null(buffer_reserve(&got, large));
    assert_int_equal(buffer_append(stream_send_begin(fixture->stream), sent.data, large), ERR_OK);
    stream_send_end(fixture->stream, ERR_OK);
    stream_send_now(fixture->stream);
    assert_int_equal(recv(fixture->fd, got.data, 8, MSG_WAITALL), 8); /* without a turn */
    for (got.len = 8; got.len < large && !fixture->broken;) {
        stream_send_now(fixture->stream);
        TURN(fixture);
        ssize_t count = recv(fixture->fd, got.data + got.len, large - got.len, MSG_DONTWAIT);
        got.len += count > 0 ? (size_t)count : 0;
    }
    assert_memory_equal(got.data, sent.data, large);
    assert_int_equal(stream_unsent_bytes(fixture->stream), 0);
    buffer_done(&sent);
    buffer_done(&got);
}

/* The caller is in the middle of a turn and cannot take an event. */
TEST_F(an_error_of_an_early_send_is_reported_by_the_next_flush)
{
    const struct linger reset = {.l_onoff = 1};

    assert_int_equal(setsockopt(fixture->fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
    assert_int_equal(close(fixture->fd), 0);
    fixture->fd = -1;
    assert_true(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
    send_bytes(fixture, 64);
    stream_send_now(fixture->stream);
    assert_false(fixture->broken);
    TURN_UNTIL(fixture, fixture->broken);
}

TEST_F(an_ended_stream_still_sends_its_queued_frames)
{
    struct buffer *out = stream_send_begin(fixture->stream);
    char text[8] = "";

    assert_int_equal(buffer_append(out, "goodbye", 7), ERR_OK);
    stream_send_end(fixture->stream, ERR_OK);
    stream_end(fixture->stream);
    TURN_UNTIL(fixture, fixture->closed);
    assert_false(fixture->broken);
    assert_int_equal(recv(fixture->fd, text, sizeof(text), 0), 7);
    assert_string_equal(text, "goodbye");
    assert_int_equal(recv(fixture->fd, text, sizeof(text), 0), 0);
}

TEST_F(dialing_where_nobody_listens_breaks_with_that_reason)
{
    struct fixture other = {.fd = -1};
    struct stream_target target = {.host = "127.0.0.1"};
    uint16_t port = 0;
    int holder = hold_port(&port);

    target.port = port;
    other.stream = stream_dial(&fixture->hub, &target, &events, &other);
    assert_non_null(other.stream);
    assert_false(stream_is_reached(other.stream)); /* The dial is still in progress. */
    TURN_UNTIL(fixture, other.closed);
    (void)close(holder);
    assert_int_equal(other.what, STREAM_CONNECT_FAILED);
}

TEST_F(a_port_in_use_is_reported_with_its_address)
{
    struct listener *second = NULL;
    struct buffer error = {0};
    char address[64];
    uint16_t port = 0;
    int holder = hold_port(&port);

    assert_int_equal(listener_open_tcp(&fixture->loop, "127.0.0.1", port, &second, &error), ERR_OK);
    (void)close(holder);
    stream_address(fixture->stream, address, sizeof(address));
    assert_ptr_equal(strstr(address, "127.0.0.1:"), address);
    struct listener *third = NULL;
    assert_int_equal(listener_open_tcp(&fixture->loop, "127.0.0.1", port, &third, &error),
                     ERR_BUSY);
    assert_non_null(strstr((const char *)error.data, "127.0.0.1:"));
    assert_non_null(strstr((const char *)error.data, "in use"));
    buffer_done(&error);
    listener_close(second);
}

/* A turn delivers at least one waiting frame and one new frame. */
TEST_F(a_turn_hands_over_no_more_when_its_time_is_over)
{
    struct buffer bytes = {0};
    int before = 0;

    for (uint64_t i = 1; i <= 10; i++) {
        append_frame(&bytes, i);
    }
    fixture->hub.turn_ns = 0;
    write_all(fixture->fd, bytes.data, bytes.len);
    buffer_done(&bytes);
    TURN_UNTIL(fixture, fixture->frames > 0);
    for (before = fixture->frames; before < 10; before = fixture->frames) {
        assert_true(stream_hub_flush(&fixture->hub)); /* another turn is due at once */
        TURN(fixture);
        assert_in_range(fixture->frames, before + 1, before + 2);
        assert_int_equal(fixture->last_sequence, fixture->frames);
    }
}

TEST_F(the_end_waits_for_the_frames_before_it)
{
    struct buffer bytes = {0};

    for (uint64_t i = 1; i <= 5; i++) {
        append_frame(&bytes, i);
    }
    fixture->hub.turn_ns = 0;
    write_all(fixture->fd, bytes.data, bytes.len);
    buffer_done(&bytes);
    (void)close(fixture->fd);
    fixture->fd = -1;
    TURN_UNTIL(fixture, fixture->closed);
    assert_int_equal(fixture->frames, 5);
    assert_int_equal(fixture->what, STREAM_CLOSED);
}

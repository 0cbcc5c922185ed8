/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of streams: against a plain TCP socket of the test, and with TLS at both ends of a unix socket.
 */
#include <errno.h>
#include <signal.h>

#include "common/base/limits.h"
#include "common/wire/wire.h"
#include "tests/lib/stream_fixture.h"

#define ITERATIONS_MAX 200000

static const struct tls_psk web1 = {.name = "web1", .secret = "0123456789abcdef0123456789abcde"};

static bool find(UNUSED void *arg, const char *name, struct tls_psk *out)
{
    *out = web1;
    return strcmp(name, web1.name) == 0;
}

static const struct tls_server keys = {.find = find};

/* One end of the connection. */
struct end {
    struct stream *stream; /* NULL before the stream is opened and after it is closed */
    bool connected;
    char key_name[KEY_NAME_BYTES_MAX + 1];
    int frames;
    size_t bytes; /* total bytes in these frames */
    uint64_t last;
    bool pauses;       /* pauses reading after each frame */
    int begins_tls_at; /* TLS begins at the frame with this number; 0: never */
    bool broken;
    enum stream_break what;
    char reason[128];
    bool closed;
};

static struct end client;
static struct end server;
static struct listener *listener;
static bool offers_tls;
static int peer_fd; /* the test's end of a TCP connection; -1: closed */

static void on_connected(void *arg)
{
    ((struct end *)arg)->connected = true;
}

static void on_secured(void *arg, const char *key_name)
{
    struct end *end = arg;

    assert_string_equal(end->key_name, "");
    (void)snprintf(end->key_name, sizeof(end->key_name), "%s", key_name);
}

static void on_frame(void *arg, const struct frame *frame)
{
    struct end *end = arg;

    end->frames++;
    end->bytes += frame->raw_len;
    assert_true(frame->raw_len >= 8);
    assert_int_equal(get_be64(frame->raw), end->last + 1);
    end->last++;
    if (end->pauses) {
        stream_pause(end->stream);
    }
    if (end->frames == end->begins_tls_at) {
        stream_begin_tls(end->stream, end->connected ? &web1 : NULL, &keys);
    }
}

static void on_broken(void *arg, enum stream_break what, const char *reason)
{
    struct end *end = arg;

    assert_non_null(reason);
    assert_false(end->broken);
    end->broken = true;
    end->what = what;
    (void)snprintf(end->reason, sizeof(end->reason), "%s", reason);
    stream_close(end->stream);
}

static void on_closed(void *arg)
{
    struct end *end = arg;

    assert_false(end->closed);
    end->closed = true;
    end->stream = NULL;
}

static const struct stream_events events = {.connected = on_connected,
                                            .secured = on_secured,
                                            .frame = on_frame,
                                            .broken = on_broken,
                                            .closed = on_closed};

static void accept_it(UNUSED void *arg, int fd)
{
    server.stream = stream_accept(&hub, fd, &events, &server);
    assert_non_null(server.stream);
    if (offers_tls) {
        stream_offer_tls(server.stream, &keys);
    }
}

static int setup_tcp(UNUSED void **state)
{
    uint16_t port = 0;

    offers_tls = false;
    streams_init();
    listener = listen_on_free_port(&port);
    assert_ok(listener_start(listener, accept_it, NULL));
    peer_fd = connect_to(port);
    ITERATION_UNTIL(server.stream != NULL);
    return 0;
}

static void close_peer(void)
{
    (void)close(peer_fd);
    peer_fd = -1;
}

static int teardown(UNUSED void **state)
{
    if (client.stream != NULL) {
        stream_close(client.stream);
    }
    if (server.stream != NULL) {
        stream_close(server.stream);
    }
    streams_done(listener);
    close_peer();
    client = server = (struct end){.stream = NULL};
    return 0;
}

FIXTURE(void, setup_tcp, teardown);

static void run_many_iterations(void)
{
    for (int i = 0; i < 100; i++) {
        streams_iteration();
    }
}

/* Appends a frame whose `bytes` raw bytes begin with `number`. */
static void append_frame(struct buffer *out, uint64_t number, size_t bytes)
{
    size_t start = 0;

    assert_non_null(out);
    assert_ok(frame_begin(out, &start));
    buffer_append_be64(out, number);
    assert_non_null(buffer_reserve(out, bytes));
    memset(out->data + out->len, (int)number, bytes - 8);
    out->len += bytes - 8;
    assert_ok(frame_end(out, start, bytes));
}

/* ---- receiving ---- */

static void peer_writes(const void *bytes, size_t len)
{
    assert_int_equal(send(peer_fd, bytes, len, MSG_NOSIGNAL), len);
}

/* The peer writes `count` frames at once, without the last `missing` bytes. */
static void peer_writes_frames(uint64_t count, size_t missing)
{
    struct buffer bytes = {0};

    for (uint64_t number = 1; number <= count; number++) {
        append_frame(&bytes, number, 8);
    }
    peer_writes(bytes.data, bytes.len - missing);
    buffer_done(&bytes);
}

/* Runs iterations until the stream has closed for this reason, after this many frames. */
static void expect_break(enum stream_break what, int frames)
{
    ITERATION_UNTIL(server.closed);
    assert_true(server.broken);
    assert_int_equal(server.what, what);
    assert_int_equal(server.frames, frames);
}

TEST_F(frames_in_pieces_of_one_byte_arrive_whole)
{
    const Wire__PeerMessage *message = WIRE_TO_PEER(TOUCHED, .touched = WIRE(Touched, touched, ));
    struct buffer bytes = {0};

    assert_ok(wire_frame(&message->base, (uint8_t[8]){[7] = 1}, 8, &bytes));
    assert_ok(wire_frame(&message->base, (uint8_t[8]){[7] = 2}, 8, &bytes));
    for (size_t i = 0; i < bytes.len; i++) {
        peer_writes(bytes.data + i, 1);
        streams_iteration();
    }
    ITERATION_UNTIL(server.frames == 2);
    assert_int_equal(server.bytes, 16);
    assert_false(server.broken);
    buffer_done(&bytes);
}

TEST_F(a_paused_stream_keeps_its_frames_until_it_is_resumed)
{
    server.pauses = true;
    peer_writes_frames(3, 0);
    for (int frames = 1; frames <= 3; frames++) {
        ITERATION_UNTIL(server.frames == frames);
        run_many_iterations();
        assert_int_equal(server.frames, frames);
        stream_resume(server.stream);
    }
}

TEST_F(bytes_that_are_no_frame_break_the_stream)
{
    peer_writes("GET / HTTP/1.1\r\n", 16);
    expect_break(STREAM_MALFORMED, 0);
}

TEST_F(a_frame_of_two_gib_breaks_the_stream_at_its_header)
{
    peer_writes((uint8_t[]){0xD1, 'Q', 'F', 1, 0x80, 0, 0, 0}, 8);
    expect_break(STREAM_MALFORMED, 0);
}

TEST_F(a_close_within_a_frame_is_malformed)
{
    peer_writes_frames(2, /* missing */ 3);
    close_peer();
    expect_break(STREAM_MALFORMED, 1);
}

TEST_F(a_close_between_two_frames_is_orderly)
{
    peer_writes_frames(1, 0);
    close_peer();
    expect_break(STREAM_CLOSED, 1);
}

TEST_F(a_close_is_reported_after_the_frames_before_it)
{
    hub.iteration_ns = 0;
    peer_writes_frames(5, 0);
    close_peer();
    expect_break(STREAM_CLOSED, 5);
}

TEST_F(an_iteration_without_time_delivers_only_one_waiting_and_one_new_frame)
{
    hub.iteration_ns = 0;
    peer_writes_frames(10, 0);
    ITERATION_UNTIL(server.frames > 0);
    for (int before = server.frames; before < 10; before = server.frames) {
        assert_true(stream_hub_flush(&hub)); /* another iteration is due at once */
        streams_iteration();
        assert_in_range(server.frames, before + 1, before + 2);
    }
}

/* ---- sending ---- */

static void send_bytes(size_t len)
{
    struct buffer *out = stream_send_begin(server.stream);

    assert_non_null(out);
    assert_non_null(buffer_reserve(out, len));
    memset(out->data + out->len, 0, len);
    out->len += len;
    stream_send_end(server.stream, ERR_OK);
}

TEST_F(a_peer_that_never_reads_is_closed_at_the_limit)
{
    for (size_t sent = 0; stream_send_begin(server.stream) != NULL; sent += MIB) {
        assert_true(sent < 4u * SEND_QUEUE_BYTES_MAX);
        send_bytes(MIB);
        assert_true(stream_unsent_bytes(server.stream) <= SEND_QUEUE_BYTES_MAX + MIB);
    }
    expect_break(STREAM_FULL, 0);
}

TEST_F(answers_of_equal_length_that_are_read_are_progress)
{
    char answer[64];

    for (int i = 0; i < 5; i++) {
        send_bytes(sizeof(answer));
        assert_true(stream_moves(server.stream) || i == 0);
        (void)stream_hub_flush(&hub);
        assert_int_equal(recv(peer_fd, answer, sizeof(answer), MSG_WAITALL), sizeof(answer));
    }
}

TEST_F(bytes_that_are_read_are_progress_however_many_are_left)
{
    static char some[64u * KIB];
    size_t unsent = 0;

    send_bytes(8u * MIB);
    for (int i = 0; i < ITERATIONS_MAX && stream_moves(server.stream); i++) {
        streams_iteration();
    }
    assert_false(stream_moves(server.stream)); /* The other side reads nothing. */
    unsent = stream_unsent_bytes(server.stream);
    send_bytes(4u * MIB); /* More than the other side reads now. */
    for (int i = 0; i < ITERATIONS_MAX && !stream_moves(server.stream); i++) {
        assert_true(recv(peer_fd, some, sizeof(some), MSG_DONTWAIT) > 0 || errno == EAGAIN);
        streams_iteration();
    }
    assert_true(stream_unsent_bytes(server.stream) > unsent);
}

TEST_F(output_sent_early_arrives_once_and_in_order)
{
    const size_t large = 6u * MIB; /* more than the kernel takes at once */
    struct buffer sent = {0};
    struct buffer got = {0};

    for (uint64_t i = 0; sent.len < large; i++) {
        buffer_append_be64(&sent, i);
    }
    assert_non_null(buffer_reserve(&got, large));
    buffer_append(stream_send_begin(server.stream), sent.data, large);
    stream_send_end(server.stream, ERR_OK);
    stream_send_now(server.stream);
    assert_int_equal(recv(peer_fd, got.data, 8, MSG_WAITALL), 8); /* without an iteration */
    for (got.len = 8; got.len < large && !server.broken;) {
        stream_send_now(server.stream);
        streams_iteration();
        ssize_t count = recv(peer_fd, got.data + got.len, large - got.len, MSG_DONTWAIT);
        got.len += count > 0 ? (size_t)count : 0;
    }
    assert_memory_equal(got.data, sent.data, large);
    assert_int_equal(stream_unsent_bytes(server.stream), 0);
    buffer_done(&sent);
    buffer_done(&got);
}

/* stream_send_now does not report the error itself, because its caller is in the middle of an iteration and cannot handle a
 * callback. */
TEST_F(an_error_of_an_early_send_is_reported_by_the_next_flush)
{
    const struct linger reset = {.l_onoff = 1};

    assert_int_equal(setsockopt(peer_fd, SOL_SOCKET, SO_LINGER, &reset, sizeof(reset)), 0);
    close_peer();
    assert_true(signal(SIGPIPE, SIG_IGN) != SIG_ERR);
    send_bytes(64);
    stream_send_now(server.stream);
    assert_false(server.broken);
    ITERATION_UNTIL(server.broken);
}

TEST_F(an_ended_stream_still_sends_its_queued_frames)
{
    struct buffer *out = stream_send_begin(server.stream);
    char text[8] = "";

    buffer_append(out, "goodbye", 7);
    stream_send_end(server.stream, ERR_OK);
    stream_end(server.stream);
    ITERATION_UNTIL(server.closed);
    assert_false(server.broken);
    assert_int_equal(recv(peer_fd, text, sizeof(text), 0), 7);
    assert_string_equal(text, "goodbye");
    assert_int_equal(recv(peer_fd, text, sizeof(text), 0), 0);
}

/* ---- addresses ---- */

static void dial_target(const struct stream_target *target)
{
    client.stream = stream_dial(&hub, target, &events, &client);
    assert_non_null(client.stream);
}

TEST_F(a_dial_to_a_port_without_a_listener_fails)
{
    uint16_t port = 0;
    int reserved = reserve_port(&port);

    dial_target(&(struct stream_target){.host = "127.0.0.1", .port = port});
    assert_false(stream_is_reached(client.stream)); /* The dial is still in progress. */
    ITERATION_UNTIL(client.closed);
    assert_int_equal(client.what, STREAM_CONNECT_FAILED);
    (void)close(reserved);
}

TEST_F(a_port_in_use_is_reported_with_its_address)
{
    uint16_t port = 0;
    struct listener *first = listen_on_free_port(&port);
    struct listener *second = NULL;
    struct buffer error = {0};
    char address[64];

    stream_address(server.stream, address, sizeof(address));
    assert_ptr_equal(strstr(address, "127.0.0.1:"), address);
    assert_int_equal(listener_open_tcp(&loop, "127.0.0.1", port, &second, &error), ERR_BUSY);
    assert_contains(error.data, "127.0.0.1:");
    assert_contains(error.data, "in use");
    buffer_done(&error);
    listener_close(first);
}

/* ---- TLS ---- */

static char socket_path[64];

static int setup_unix(UNUSED void **state)
{
    offers_tls = true;
    peer_fd = -1;
    streams_init();
    (void)snprintf(socket_path, sizeof(socket_path), "/tmp/test_net_stream.%ld", (long)getpid());
    assert_ok(listener_open_unix(&loop, socket_path, &listener, &(struct buffer){0}));
    assert_ok(listener_start(listener, accept_it, NULL));
    return 0;
}

#define TEST_TLS(name) TEST_WITH(name, setup_unix, teardown)

static void dial(const struct tls_psk *key)
{
    dial_target(&(struct stream_target){.host = socket_path, .key = key});
}

static void connect_with(const struct tls_psk *key)
{
    dial(key);
    ITERATION_UNTIL(client.connected);
}

/* Sends the frames numbered `from` to `to`, each with `bytes` bytes. */
static void send_frames(struct end *end, uint64_t from, uint64_t to, size_t bytes)
{
    for (uint64_t number = from; number <= to; number++) {
        append_frame(stream_send_begin(end->stream), number, bytes);
        stream_send_end(end->stream, ERR_OK);
    }
}

TEST_TLS(frames_pass_in_both_directions)
{
    connect_with(&web1);
    send_frames(&client, 1, 100, 50000);
    ITERATION_UNTIL(server.frames == 100);
    assert_string_equal(server.key_name, "web1");
    assert_int_equal(server.bytes, 100 * 50000);
    send_frames(&server, 1, 3, 3u * MIB);
    ITERATION_UNTIL(client.frames == 3);
    assert_int_equal(stream_unsent_bytes(server.stream), 0);
}

TEST_TLS(an_iteration_without_time_still_makes_progress)
{
    hub.iteration_ns = 0;
    connect_with(&web1);
    send_frames(&client, 1, 10, 300000);
    ITERATION_UNTIL(server.frames == 10);
}

TEST_TLS(a_client_without_tls_is_served_too)
{
    connect_with(NULL);
    send_frames(&client, 1, 2, 8);
    ITERATION_UNTIL(server.frames == 2);
    assert_string_equal(server.key_name, "");
}

TEST_TLS(both_ends_report_why_a_key_is_wrong)
{
    struct tls_psk wrong = web1;

    wrong.secret[0] ^= 1;
    dial(&wrong);
    ITERATION_UNTIL(client.closed && server.closed);
    assert_int_equal(client.what, STREAM_INSECURE);
    assert_int_equal(server.what, STREAM_INSECURE);
    assert_string_equal(client.reason, "it has a different secret for the key 'web1'");
    assert_string_equal(server.reason, "it has a different secret for the key 'web1'");
    assert_false(client.connected);
}

TEST_TLS(a_close_during_the_handshake_is_reported_as_such)
{
    offers_tls = false; /* the server takes the TLS hello for a bad frame, and closes */
    dial(&web1);
    ITERATION_UNTIL(client.closed && server.closed);
    assert_int_equal(server.what, STREAM_MALFORMED);
    assert_int_equal(client.what, STREAM_CLOSED);
    assert_string_equal(client.reason, "closed during the TLS handshake");
}

TEST_TLS(an_ended_tls_stream_still_sends_its_queued_frames)
{
    connect_with(&web1);
    send_frames(&client, 1, 5, 2u * MIB);
    stream_end(client.stream);
    ITERATION_UNTIL(client.closed && server.closed);
    assert_false(client.broken);
    assert_int_equal(server.frames, 5);
    assert_int_equal(server.what, STREAM_CLOSED);
    assert_string_equal(server.reason, "closed by the other side");
}

TEST_TLS(the_end_waits_until_paused_frames_are_taken)
{
    server.pauses = true;
    connect_with(&web1);
    send_frames(&client, 1, 3, 8);
    stream_end(client.stream);
    ITERATION_UNTIL(client.closed);
    for (int frames = 1; frames <= 3; frames++) {
        run_many_iterations();
        assert_int_equal(server.frames, frames);
        assert_false(server.broken);
        stream_resume(server.stream);
    }
    expect_break(STREAM_CLOSED, 3);
}

TEST_TLS(a_tls_peer_that_never_reads_is_closed_at_the_limit)
{
    client.pauses = true;
    dial(&web1);
    ITERATION_UNTIL(client.connected && server.key_name[0] != '\0');
    for (uint64_t number = 1;
         number <= 100 && server.stream != NULL && stream_send_begin(server.stream) != NULL;
         number++) {
        send_frames(&server, number, number, MIB);
        streams_iteration();
    }
    expect_break(STREAM_FULL, 0);
}

/* As between replicas: the dialer's first three frames are not encrypted. */
TEST_TLS(tls_begins_after_a_frame)
{
    offers_tls = false;
    server.begins_tls_at = 3;
    client.begins_tls_at = 1;
    dial(NULL);
    ITERATION_UNTIL(client.connected && server.stream != NULL);
    send_frames(&client, 1, 3, 100);
    send_frames(&server, 1, 1, 100);
    ITERATION_UNTIL(client.key_name[0] != '\0' && server.key_name[0] != '\0');
    send_frames(&client, 4, 40, 100000);
    send_frames(&server, 2, 4, 100);
    ITERATION_UNTIL(server.frames == 40 && client.frames == 4);
}

TEST_TLS(a_plain_frame_after_the_start_of_tls_is_refused)
{
    offers_tls = false;
    server.begins_tls_at = 1;
    connect_with(NULL);
    send_frames(&client, 1, 2, 100);
    expect_break(STREAM_INSECURE, 1);
    assert_string_equal(server.reason, "it does not speak TLS");
}

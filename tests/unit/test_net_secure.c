/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of streams with TLS at both ends of a unix socket. They behave like plain streams, and both ends report the
 * reason of each failure.
 */
#include "net/stream.h"

#include <sys/un.h>
#include <unistd.h>

#include "common/limits.h"
#include "server/net/listener.h"
#include "tests/lib/stream_turn.h"
#include "tests/lib/test.h"

static const struct tls_psk web1 = {.name = "web1", .secret = "0123456789abcdef0123456789abcde"};

static bool find(void *arg, const char *name, struct tls_psk *out)
{
    (void)arg;
    *out = web1;
    return strcmp(name, web1.name) == 0;
}

static const struct tls_server keys = {.find = find};

/* One end of the connection. */
struct end {
    struct stream *stream; /* NULL: not yet, or closed */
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

struct fixture {
    uv_loop_t loop;
    struct stream_hub hub;
    struct listener *listener;
    char path[64];
    bool offers_tls;
    struct end client;
    struct end server;
};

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

static void accept_it(void *arg, int fd)
{
    struct fixture *fixture = arg;

    fixture->server.stream = stream_accept(&fixture->hub, fd, &events, &fixture->server);
    assert_non_null(fixture->server.stream);
    if (fixture->offers_tls) {
        stream_offer_tls(fixture->server.stream, &keys);
    }
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct buffer error = {0};

    assert_non_null(fixture);
    fixture->offers_tls = true;
    assert_int_equal(uv_loop_init(&fixture->loop), 0);
    assert_int_equal(stream_hub_init(&fixture->hub, &fixture->loop), ERR_OK);
    (void)snprintf(fixture->path, sizeof(fixture->path), "/tmp/test_net_secure.%ld",
                   (long)getpid());
    assert_int_equal(listener_open_unix(&fixture->loop, fixture->path, &fixture->listener, &error),
                     ERR_OK);
    assert_int_equal(listener_start(fixture->listener, accept_it, fixture), ERR_OK);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    if (fixture->client.stream != NULL) {
        stream_close(fixture->client.stream);
    }
    if (fixture->server.stream != NULL) {
        stream_close(fixture->server.stream);
    }
    listener_close(fixture->listener);
    while (fixture->hub.count != 0 || uv_run(&fixture->loop, UV_RUN_NOWAIT) != 0) {
        TURN(fixture);
    }
    stream_hub_done(&fixture->hub);
    assert_int_equal(uv_loop_close(&fixture->loop), 0);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static void dial(struct fixture *fixture, const struct tls_psk *key)
{
    const struct stream_target target = {.host = fixture->path, .key = key};

    fixture->client.stream = stream_dial(&fixture->hub, &target, &events, &fixture->client);
    assert_non_null(fixture->client.stream);
}

/* Sends the frames numbered `from` to `to`, each with `bytes` bytes. */
static void send_frames(struct end *end, uint64_t from, uint64_t to, size_t bytes)
{
    for (uint64_t number = from; number <= to; number++) {
        struct buffer *out = stream_send_begin(end->stream);
        size_t start = 0;

        assert_non_null(out);
        assert_int_equal(frame_begin(out, &start), ERR_OK);
        assert_int_equal(buffer_append_be64(out, number), ERR_OK);
        assert_non_null(buffer_reserve(out, bytes));
        memset(out->data + out->len, (int)number, bytes - 8);
        out->len += bytes - 8;
        stream_send_end(end->stream, frame_end(out, start, bytes));
    }
}

TEST_F(frames_pass_in_both_directions)
{
    dial(fixture, &web1);
    TURN_UNTIL(fixture, fixture->client.connected);
    send_frames(&fixture->client, 1, 100, 50000);
    TURN_UNTIL(fixture, fixture->server.frames == 100);
    assert_string_equal(fixture->server.key_name, "web1");
    assert_int_equal(fixture->server.bytes, 100 * 50000);
    send_frames(&fixture->server, 1, 3, 3u * MIB);
    TURN_UNTIL(fixture, fixture->client.frames == 3);
    assert_int_equal(stream_unsent_bytes(fixture->server.stream), 0);
}

TEST_F(a_turn_without_time_still_makes_progress)
{
    fixture->hub.turn_ns = 0;
    dial(fixture, &web1);
    TURN_UNTIL(fixture, fixture->client.connected);
    send_frames(&fixture->client, 1, 10, 300000);
    TURN_UNTIL(fixture, fixture->server.frames == 10);
}

TEST_F(a_client_without_tls_is_served_too)
{
    dial(fixture, NULL);
    TURN_UNTIL(fixture, fixture->client.connected);
    send_frames(&fixture->client, 1, 2, 8);
    TURN_UNTIL(fixture, fixture->server.frames == 2);
    assert_string_equal(fixture->server.key_name, "");
}

TEST_F(both_ends_report_why_a_key_is_wrong)
{
    struct tls_psk wrong = web1;

    wrong.secret[0] ^= 1;
    dial(fixture, &wrong);
    TURN_UNTIL(fixture, fixture->client.closed && fixture->server.closed);
    assert_int_equal(fixture->client.what, STREAM_INSECURE);
    assert_int_equal(fixture->server.what, STREAM_INSECURE);
    assert_string_equal(fixture->client.reason, "it has a different secret for the key 'web1'");
    assert_string_equal(fixture->server.reason, "it has a different secret for the key 'web1'");
    assert_false(fixture->client.connected);
}

TEST_F(a_close_during_the_handshake_is_reported_as_such)
{
    fixture->offers_tls = false; /* the server takes the TLS hello for a bad frame, and closes */
    dial(fixture, &web1);
    TURN_UNTIL(fixture, fixture->client.closed && fixture->server.closed);
    assert_int_equal(fixture->server.what, STREAM_MALFORMED);
    assert_int_equal(fixture->client.what, STREAM_CLOSED);
    assert_string_equal(fixture->client.reason, "closed during the TLS handshake");
}

TEST_F(an_ended_stream_still_sends_its_queued_frames)
{
    dial(fixture, &web1);
    TURN_UNTIL(fixture, fixture->client.connected);
    send_frames(&fixture->client, 1, 5, 2u * MIB);
    stream_end(fixture->client.stream);
    TURN_UNTIL(fixture, fixture->client.closed && fixture->server.closed);
    assert_false(fixture->client.broken);
    assert_int_equal(fixture->server.frames, 5);
    assert_int_equal(fixture->server.what, STREAM_CLOSED);
    assert_string_equal(fixture->server.reason, "closed by the other side");
}

TEST_F(the_end_waits_until_paused_frames_are_taken)
{
    fixture->server.pauses = true;
    dial(fixture, &web1);
    TURN_UNTIL(fixture, fixture->client.connected);
    send_frames(&fixture->client, 1, 3, 8);
    stream_end(fixture->client.stream);
    TURN_UNTIL(fixture, fixture->client.closed);
    for (int frames = 1; frames <= 3; frames++) {
        for (int i = 0; i < 100; i++) {
            TURN(fixture);
        }
        assert_int_equal(fixture->server.frames, frames);
        assert_false(fixture->server.broken);
        stream_resume(fixture->server.stream);
    }
    TURN_UNTIL(fixture, fixture->server.closed);
    assert_int_equal(fixture->server.what, STREAM_CLOSED);
}

TEST_F(a_peer_that_never_reads_is_closed_at_the_limit)
{
    fixture->client.pauses = true;
    dial(fixture, &web1);
    TURN_UNTIL(fixture, fixture->client.connected && fixture->server.key_name[0] != '\0');
    for (uint64_t number = 1; number <= 100 && fixture->server.stream != NULL &&
                              stream_send_begin(fixture->server.stream) != NULL;
         number++) {
        send_frames(&fixture->server, number, number, MIB);
        TURN(fixture);
    }
    TURN_UNTIL(fixture, fixture->server.closed);
    assert_int_equal(fixture->server.what, STREAM_FULL);
}

/* As between replicas: the dialer's first three frames are not encrypted. */
TEST_F(tls_begins_after_a_frame)
{
    fixture->offers_tls = false;
    fixture->server.begins_tls_at = 3;
    fixture->client.begins_tls_at = 1;
    dial(fixture, NULL);
    TURN_UNTIL(fixture, fixture->client.connected && fixture->server.stream != NULL);
    send_frames(&fixture->client, 1, 3, 100);
    send_frames(&fixture->server, 1, 1, 100);
    TURN_UNTIL(fixture, fixture->client.key_name[0] != '\0' && fixture->server.key_name[0] != '\0');
    send_frames(&fixture->client, 4, 40, 100000);
    send_frames(&fixture->server, 2, 4, 100);
    TURN_UNTIL(fixture, fixture->server.frames == 40 && fixture->client.frames == 4);
}

TEST_F(a_plain_frame_after_the_start_of_tls_is_refused)
{
    fixture->offers_tls = false;
    fixture->server.begins_tls_at = 1;
    dial(fixture, NULL);
    TURN_UNTIL(fixture, fixture->client.connected);
    send_frames(&fixture->client, 1, 2, 100);
    TURN_UNTIL(fixture, fixture->server.closed);
    assert_int_equal(fixture->server.frames, 1);
    assert_int_equal(fixture->server.what, STREAM_INSECURE);
    assert_string_equal(fixture->server.reason, "it does not speak TLS");
}

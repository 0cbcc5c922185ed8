/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of outboxes: what comes out is what went in, and equal bodies take memory once.
 */
#include "common/base/limits.h"
#include "common/wire/frame.h"
#include "common/wire/wire.h"
#include "server/net/outbox.h"
#include "tests/lib/asserts.h"

#define LONG_BYTES (3u * SEND_PIECE_BYTES + 17u)

static uint8_t bytes[LONG_BYTES];

static void fill(void)
{
    for (size_t i = 0; i < sizeof bytes; i++) {
        bytes[i] = (uint8_t)(i * 7 + i / 251);
    }
}

static void expect_all(struct outbox *outbox, size_t len)
{
    struct buffer out = {0};

    while (!outbox_is_empty(outbox)) {
        size_t before = out.len;
        assert_ok(outbox_take(outbox, /* in_pieces */ false, &out));
        assert_in_range(out.len - before, 1, SEND_PIECE_BYTES);
        assert_int_equal(outbox->unsent_bytes, len - out.len);
    }
    assert_memory_equal(out.data, bytes, len);
    buffer_done(&out);
}

TEST(a_message_comes_out_unchanged_wherever_its_body_lies)
{
    static const size_t places[] = {0, 1, SEND_PIECE_BYTES, SEND_PIECE_BYTES + 1, LONG_BYTES};
    const size_t count = sizeof places / sizeof places[0];
    struct outboxes all = {0};
    struct outbox outbox;

    fill();
    outbox_init(&outbox, &all);
    for (size_t from = 0; from < count; from++) {
        for (size_t to = from; to < count; to++) {
            outbox_add(&outbox, &(struct outgoing){bytes, LONG_BYTES, places[from],
                                                   places[to] - places[from]});
            expect_all(&outbox, LONG_BYTES);
            assert_int_equal(all.body_bytes + all.own_bytes, 0);
        }
    }
}

TEST(only_equal_bodies_are_shared_and_the_last_reader_frees_them)
{
    const struct outgoing message = {bytes, LONG_BYTES, 10, LONG_BYTES - 20};
    struct outboxes all = {0};
    struct outbox outbox[3];

    for (size_t i = 0; i < 3; i++) {
        fill();
        bytes[0] ^= i == 0;              /* another head */
        bytes[LONG_BYTES / 2] ^= i == 2; /* another body */
        outbox_init(&outbox[i], &all);
        outbox_add(&outbox[i], &message);
    }
    assert_int_equal(all.body_bytes, 2 * message.body_len);
    expect_all(&outbox[2], LONG_BYTES);
    outbox_done(&outbox[0]);
    assert_int_equal(all.body_bytes, message.body_len);
    fill();
    expect_all(&outbox[1], LONG_BYTES);
    assert_int_equal(all.body_bytes + all.own_bytes, 0);
}

TEST(each_piece_is_a_whole_frame_and_only_the_last_says_so)
{
    struct outboxes all = {0};
    struct outbox outbox;
    struct buffer out = {0};

    fill();
    outbox_init(&outbox, &all);
    outbox_add(&outbox, &(struct outgoing){bytes, LONG_BYTES, 5, LONG_BYTES - 9});
    for (size_t at = 0; at < LONG_BYTES; buffer_clear(&out)) {
        struct frame frame = {0};
        ProtobufCMessage *message = NULL;
        assert_ok(outbox_take(&outbox, /* in_pieces */ true, &out));
        assert_int_equal(frame_parse(out.data, out.len, &frame), FRAME_WHOLE);
        assert_int_equal(frame.total_len, out.len);
        assert_memory_equal(frame.raw, bytes + at, frame.raw_len);
        at += frame.raw_len;
        assert_ok(
            wire_unpack(&wire__to_client__descriptor, frame.message, frame.message_len, &message));
        assert_int_equal(((Wire__ToClient *)message)->piece->is_last, at == LONG_BYTES);
        wire_free(message);
    }
    assert_true(outbox_is_empty(&outbox));
    buffer_done(&out);
}

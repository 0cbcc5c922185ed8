/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of Jute: written values are read back, and the reader never passes the end of a truncated or changed packet.
 */
#include "common/wire/jute.h"
#include "tests/lib/asserts.h"

#define RANDOM_PACKETS 20000u
#define PACKET_MAX     64u

static void write_all(struct buffer *buffer)
{
    struct jute_out out = {.buffer = buffer};

    jute_put_int(&out, -7);
    jute_put_bool(&out, true);
    jute_put_long(&out, INT64_MIN);
    jute_put_bytes(&out, "abc", 3);
    jute_put_bytes(&out, "", 0);
    jute_put_int(&out, 2);
    jute_put_int(&out, 1);
    jute_put_int(&out, 2);
    assert_ok(out.err);
}

/* Reads the fields that were written. Returns the number of elements in the vector. */
static size_t read_all(struct jute_in *in)
{
    (void)jute_int(in);
    (void)jute_bool(in);
    (void)jute_long(in);
    (void)jute_bytes(in);
    (void)jute_bytes(in);
    size_t count = jute_count(in, 4);
    for (size_t i = 0; i < count; i++) {
        (void)jute_int(in);
    }
    return count;
}

TEST(written_values_are_read_back)
{
    struct buffer buffer = {0};

    write_all(&buffer);
    struct jute_in in = jute_in(buffer.data, buffer.len);
    assert_int_equal(jute_int(&in), -7);
    assert_true(jute_bool(&in));
    assert_true(jute_long(&in) == INT64_MIN);
    assert_text(jute_bytes(&in), "abc");
    struct jute_bytes bytes = jute_bytes(&in);
    assert_false(bytes.is_null);
    assert_int_equal(bytes.len, 0);
    assert_int_equal(jute_count(&in, 4), 2);
    assert_int_equal(jute_int(&in), 1);
    assert_int_equal(jute_int(&in), 2);
    assert_false(in.bad);
    assert_int_equal(in.left, 0);
    buffer_done(&buffer);
}

TEST(every_truncated_packet_is_bad)
{
    struct buffer buffer = {0};

    write_all(&buffer);
    for (size_t len = 0; len < buffer.len; len++) {
        struct jute_in in = jute_in(exact_copy(buffer.data, len), len);
        (void)read_all(&in);
        assert_true(in.bad);
    }
    buffer_done(&buffer);
}

TEST(null_is_no_bytes_and_no_elements)
{
    static const uint8_t packet[] = {0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff};
    struct jute_in in = jute_in(packet, sizeof(packet));
    struct jute_bytes bytes = jute_bytes(&in);

    assert_true(bytes.is_null);
    assert_int_equal(bytes.len, 0);
    assert_int_equal(jute_count(&in, 1), 0);
    assert_false(in.bad);
}

TEST(impossible_lengths_are_bad)
{
    static const int32_t lengths[] = {-2, INT32_MIN, 5, INT32_MAX};

    for (size_t i = 0; i < COUNT(lengths); i++) {
        uint8_t packet[8] = {0};
        struct jute_in text = jute_in(packet, sizeof(packet));
        struct jute_in vector = jute_in(packet, sizeof(packet));
        put_be32(packet, (uint32_t)lengths[i]);
        (void)jute_bytes(&text);
        assert_true(text.bad);
        assert_int_equal(jute_count(&vector, 1), 0);
        assert_true(vector.bad);
        /* After an error every read returns zero. */
        assert_int_equal(jute_int(&text), 0);
        assert_int_equal(jute_bytes(&text).len, 0);
    }
}

TEST(a_count_is_bounded_by_the_packet)
{
    uint8_t packet[12] = {0, 0, 0, 2};
    struct jute_in fits = jute_in(packet, sizeof(packet));
    struct jute_in larger = jute_in(packet, sizeof(packet));

    assert_int_equal(jute_count(&fits, 4), 2);
    assert_int_equal(jute_count(&larger, 5), 0);
    assert_true(larger.bad);
}

TEST(random_bytes_are_read_to_their_end)
{
    uint64_t random = 88172645463325252u;

    for (size_t i = 0; i < RANDOM_PACKETS; i++) {
        size_t len = i % PACKET_MAX;
        uint8_t packet[PACKET_MAX];
        for (size_t at = 0; at < len; at++) {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            packet[at] = random % 3 == 0 ? (uint8_t)(random >> 32) : 0;
        }
        struct jute_in in = jute_in(exact_copy(packet, len), len);
        assert_true(read_all(&in) <= PACKET_MAX / 4);
        assert_true(in.left <= len);
    }
}

TEST(a_full_buffer_is_reported_once_and_stays_full)
{
    struct buffer buffer = {.max = 6};
    struct jute_out out = {.buffer = &buffer};

    jute_put_int(&out, 1);
    jute_put_long(&out, 1);
    assert_int_equal(out.err, ERR_TOO_BIG);
    jute_put_bool(&out, true); /* would fit, but the error is sticky */
    assert_int_equal(buffer.len, 4);
    buffer_done(&buffer);
}

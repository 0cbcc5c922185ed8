/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of common/buffer, and of common/frame, which is the first code that sees untrusted bytes.
 */
#include "common/base/buffer.h"
#include "common/wire/frame.h"
#include "tests/lib/asserts.h"

#define BODY_BYTES_MAX (FRAME_BYTES_MAX - FRAME_HEADER_BYTES)

static struct buffer buffer;

static int teardown(UNUSED void **state)
{
    buffer_done(&buffer);
    buffer.max = 0;
    return 0;
}

FIXTURE(void, NULL, teardown);

static void append(const char *text)
{
    buffer_append(&buffer, text, strlen(text));
}

static void append_repeated(int byte, size_t count)
{
    uint8_t *room = buffer_reserve(&buffer, count);

    assert_ptr_equal(room, buffer.data + buffer.len);
    memset(room, byte, count);
    buffer.len += count;
}

TEST_F(a_zeroed_buffer_is_empty_and_needs_no_setup)
{
    buffer_clear(&buffer);
    buffer_consume(&buffer, 0);
    buffer_done(&buffer);
    assert_null(buffer.data);
    buffer_append(&buffer, NULL, 0);
    assert_int_equal(buffer.len, 0);
}

TEST_F(appended_bytes_stay_in_order_when_the_buffer_grows)
{
    for (size_t i = 0; i < 10000; i++) {
        buffer_append_u8(&buffer, (uint8_t)(i * 7));
        assert_true(buffer.len <= buffer.capacity);
    }
    assert_int_equal(buffer.len, 10000);
    for (size_t i = 0; i < 10000; i++) {
        assert_int_equal(buffer.data[i], (uint8_t)(i * 7));
    }
}

TEST_F(numbers_are_written_and_read_in_big_endian_order)
{
    buffer_append_u8(&buffer, 0xab);
    buffer_append_be16(&buffer, 0x1234);
    buffer_append_be32(&buffer, 0x89abcdefu);
    buffer_append_be64(&buffer, 0xfedcba9876543210u);
    assert_bytes(buffer.data, buffer.len,
                 "\xab\x12\x34\x89\xab\xcd\xef\xfe\xdc\xba\x98\x76\x54\x32\x10");
    assert_int_equal(get_be16(buffer.data + 1), 0x1234);
    assert_int_equal(get_be32(buffer.data + 3), 0x89abcdefu);
    assert_int_equal(get_be64(buffer.data + 7), 0xfedcba9876543210u);
}

TEST_F(an_append_beyond_the_maximum_changes_nothing)
{
    buffer.max = 10;
    append("12345678");
    assert_null(buffer_reserve(&buffer, 3));
    assert_int_equal(buffer.err, ERR_TOO_BIG);
    append("abc");
    buffer_append_be32(&buffer, 1);
    buffer_append(&buffer, "abc", SIZE_MAX);
    buffer_printf(&buffer, "%s", "abc");
    assert_null(buffer_reserve(&buffer, SIZE_MAX));
    append("ab");
    buffer_append_u8(&buffer, 0);
    assert_bytes(buffer.data, buffer.len, "12345678ab");
    buffer_done(&buffer);
    assert_int_equal(buffer.max, 10);
}

TEST_F(a_length_that_would_overflow_is_refused_without_a_maximum)
{
    append("a");
    buffer_append(&buffer, "a", SIZE_MAX);
    assert_int_equal(buffer.err, ERR_TOO_BIG);
    assert_null(buffer_reserve(&buffer, SIZE_MAX - 1));
    assert_int_equal(buffer.len, 1);
}

TEST_F(printf_appends_text_with_a_nul_that_does_not_count_for_the_maximum)
{
    buffer.max = 11;
    buffer_printf(&buffer, "zxid=%d", 17);
    assert_string_equal((char *)buffer.data, "zxid=17");
    buffer_printf(&buffer, " %s", "abc");
    assert_string_equal((char *)buffer.data, "zxid=17 abc");
    assert_int_equal(buffer.len, 11);
}

TEST_F(printf_grows_the_buffer_for_a_long_text)
{
    buffer_printf(&buffer, "%01000d|", 5);
    assert_int_equal(buffer.len, 1001);
    assert_int_equal(strlen((char *)buffer.data), 1001);
    assert_string_equal((char *)buffer.data + 999, "5|");
}

TEST_F(reserving_gives_room_and_leaves_the_length)
{
    assert_non_null(buffer_reserve(&buffer, 0));
    append("ab");
    append_repeated('x', 5000);
    assert_int_equal(buffer.len, 5002);
    assert_memory_equal(buffer.data, "abxx", 4);
}

TEST_F(consuming_removes_bytes_from_the_front)
{
    append("abcdef");
    buffer_consume(&buffer, 2);
    assert_bytes(buffer.data, buffer.len, "cdef");
    buffer_consume(&buffer, 4);
    append("gh");
    assert_bytes(buffer.data, buffer.len, "gh");
}

/* ---- frames ---- */

static void append_frame(const char *message, const char *raw)
{
    size_t start = 0;

    assert_ok(frame_begin(&buffer, &start));
    append(message);
    append(raw);
    assert_ok(frame_end(&buffer, start, strlen(raw)));
}

static void consume_frame(const char *message, const char *raw)
{
    struct frame frame;

    assert_int_equal(frame_parse(buffer.data, buffer.len, &frame), FRAME_WHOLE);
    assert_bytes(frame.message, frame.message_len, message);
    assert_bytes(frame.raw, frame.raw_len, raw);
    assert_int_equal(frame.total_len, FRAME_HEADER_BYTES + strlen(message) + strlen(raw));
    buffer_consume(&buffer, frame.total_len);
}

static enum frame_state parse(const void *bytes, size_t len)
{
    return frame_parse(exact_copy(bytes, len), len, &(struct frame){0});
}

TEST_F(consecutive_frames_are_parsed_one_by_one)
{
    append_frame("the", "");
    append_frame("", "");
    append_frame("the message", "raw bytes");
    consume_frame("the", "");
    consume_frame("", "");
    consume_frame("the message", "raw bytes");
    assert_int_equal(buffer.len, 0);
}

TEST_F(a_frame_that_is_cut_anywhere_is_partial)
{
    append_frame("the message", "raw bytes");
    for (size_t len = 0; len <= buffer.len; len++) {
        assert_int_equal(parse(buffer.data, len), len < buffer.len ? FRAME_PARTIAL : FRAME_WHOLE);
    }
}

TEST_F(a_frame_with_any_bit_flipped_is_never_whole)
{
    append_frame("the message", "raw bytes");
    for (size_t bit = 0; bit < buffer.len * 8; bit++) {
        bool is_in_lengths = bit / 8 >= 4 && bit / 8 < 12;
        buffer.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
        enum frame_state state = parse(buffer.data, buffer.len);
        /* A flip that raises a length makes the parser wait for more bytes, which is correct. */
        assert_true(state == FRAME_MALFORMED || (is_in_lengths && state == FRAME_PARTIAL));
        buffer.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
}

TEST_F(a_frame_with_a_byte_moved_from_the_message_to_the_raw_bytes_is_malformed)
{
    append_frame("four", "four");
    put_be32(buffer.data + 4, 3);
    put_be32(buffer.data + 8, 5);
    assert_int_equal(parse(buffer.data, buffer.len), FRAME_MALFORMED);
}

TEST(a_wrong_magic_is_reported_at_its_first_wrong_byte)
{
    static const uint8_t first_bytes[] = {0x00, 'a', 'z', 'G', 0x16, 0xd0, 0xff};

    for (size_t i = 0; i < sizeof(first_bytes); i++) {
        assert_int_equal(parse(&first_bytes[i], 1), FRAME_MALFORMED);
    }
    assert_int_equal(parse("\xd1Q", 2), FRAME_PARTIAL);
    assert_int_equal(parse("\xd1X", 2), FRAME_MALFORMED);
    assert_int_equal(parse("\xd1QF\x02", 4), FRAME_MALFORMED);
}

static enum frame_state parse_lengths(uint32_t message_len, uint32_t raw_len)
{
    uint8_t header[12] = {0xd1, 'Q', 'F', 1};

    put_be32(header + 4, message_len);
    put_be32(header + 8, raw_len);
    return parse(header, sizeof(header));
}

TEST(forbidden_lengths_are_reported_before_the_body_arrives)
{
    uint32_t rest = BODY_BYTES_MAX - FRAME_RAW_BYTES_MAX;

    assert_int_equal(parse_lengths(BODY_BYTES_MAX, 0), FRAME_PARTIAL);
    assert_int_equal(parse_lengths(BODY_BYTES_MAX + 1, 0), FRAME_MALFORMED);
    assert_int_equal(parse_lengths(INT32_MAX, 0), FRAME_MALFORMED);
    assert_int_equal(parse_lengths(UINT32_MAX, UINT32_MAX), FRAME_MALFORMED);
    assert_int_equal(parse_lengths(UINT32_MAX, 1), FRAME_MALFORMED);
    assert_int_equal(parse_lengths(0, FRAME_RAW_BYTES_MAX), FRAME_PARTIAL);
    assert_int_equal(parse_lengths(0, FRAME_RAW_BYTES_MAX + 1), FRAME_MALFORMED);
    assert_int_equal(parse_lengths(rest, FRAME_RAW_BYTES_MAX), FRAME_PARTIAL);
    assert_int_equal(parse_lengths(rest + 1, FRAME_RAW_BYTES_MAX), FRAME_MALFORMED);
}

TEST_F(the_largest_frame_is_whole_and_a_larger_one_is_removed_from_the_buffer)
{
    struct frame frame;
    size_t start = 0;

    append("kept");
    assert_ok(frame_begin(&buffer, &start));
    assert_int_equal(start, 4);
    append_repeated('m', BODY_BYTES_MAX);
    assert_ok(frame_end(&buffer, start, FRAME_RAW_BYTES_MAX));
    assert_int_equal(frame_parse(buffer.data + start, buffer.len - start, &frame), FRAME_WHOLE);
    assert_int_equal(frame.total_len, FRAME_BYTES_MAX);
    append("m");
    assert_int_equal(frame_end(&buffer, start, 0), ERR_TOO_BIG);
    assert_bytes(buffer.data, buffer.len, "kept");

    assert_ok(frame_begin(&buffer, &start));
    append_repeated('r', FRAME_RAW_BYTES_MAX + 1);
    assert_int_equal(frame_end(&buffer, start, FRAME_RAW_BYTES_MAX + 1), ERR_TOO_BIG);
    assert_bytes(buffer.data, buffer.len, "kept");
}

TEST_F(beginning_a_frame_in_a_full_buffer_changes_nothing)
{
    size_t start = 77;

    buffer.max = FRAME_HEADER_BYTES;
    append("x");
    assert_int_equal(frame_begin(&buffer, &start), ERR_TOO_BIG);
    assert_int_equal(start, 77);
    assert_int_equal(buffer.len, 1);
}

TEST(a_buffer_remembers_its_first_error_until_it_is_cleared)
{
    struct buffer text = {.max = 4};

    buffer_printf(&text, "too long");
    buffer_append(&text, "ok", 2);
    assert_int_equal(text.err, ERR_TOO_BIG);
    buffer_clear(&text);
    assert_int_equal(text.err, ERR_OK);
    buffer_done(&text);
}

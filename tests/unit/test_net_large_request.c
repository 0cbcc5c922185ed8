/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of splitting a large request of a ZooKeeper client. The pieces add up to the request, in whatever steps its
 * bytes arrive.
 */
#include "server/net/large_request.h"

#include "common/jute.h"
#include "server/zk/zk.h"
#include "tests/lib/test.h"

enum {
    CREATE = 1,
    DELETE = 2,
    SET_DATA = 5,
    MULTI = 14,
    CREATE_TTL = 21,
};

static void put_data(struct jute_out *out, size_t len)
{
    char *data = malloc(len + 1);

    assert_non_null(data);
    for (size_t i = 0; i < len; i++) {
        data[i] = (char)(i * 7 + i / 1000);
    }
    jute_put_bytes(out, data, len);
    free(data);
}

static void put_create(struct jute_out *out, size_t len, int32_t lines, bool has_ttl)
{
    jute_put_bytes(out, "/a", 2);
    put_data(out, len);
    jute_put_int(out, lines);
    for (int32_t i = 0; i < lines; i++) {
        jute_put_int(out, 31);
        jute_put_bytes(out, "digest", 6);
        jute_put_bytes(out, "ann:x", 5);
    }
    jute_put_int(out, 0);
    if (has_ttl) {
        jute_put_long(out, 1000);
    }
}

static struct jute_out begin(struct buffer *request, int32_t type)
{
    struct jute_out out = {.buffer = request};

    jute_put_int(&out, 0);
    jute_put_int(&out, 7 /* xid */);
    jute_put_int(&out, type);
    return out;
}

static void end(struct jute_out *out)
{
    assert_int_equal(out->err, ERR_OK);
    put_be32(out->buffer->data, (uint32_t)out->buffer->len - 4);
}

static void put_part(struct jute_out *out, int32_t type)
{
    jute_put_int(out, type);
    jute_put_bool(out, type == -1);
    jute_put_int(out, -1);
}

/* Makes a transaction with `small` small parts, followed by parts with long data. */
static void make_multi(struct buffer *request, size_t small)
{
    struct jute_out out = begin(request, MULTI);

    for (size_t i = 0; i < small; i++) {
        put_part(&out, CREATE);
        put_create(&out, i % 16 /* no byte of it looks like a mark */, 1, false);
    }

    put_part(&out, CREATE);
    put_create(&out, ZK_PIECE_BYTES, 3, false);
    put_part(&out, DELETE);
    jute_put_bytes(&out, "/b", 2);
    jute_put_int(&out, -1);
    put_part(&out, SET_DATA);
    jute_put_bytes(&out, "/c", 2);
    put_data(&out, ZK_CUT_BYTES_MIN - 1);
    jute_put_int(&out, -1);
    put_part(&out, CREATE_TTL);
    put_create(&out, 2 * ZK_PIECE_BYTES + 1, 0, true);
    put_part(&out, SET_DATA);
    jute_put_bytes(&out, "/d", 2);
    jute_put_null(&out);
    jute_put_int(&out, 4);
    put_part(&out, -1);
    end(&out);
}

/* Rebuilds the request: replaces each ZK_CUT_MARK field of `rest` with its bytes from `data`. */
static void join(const struct buffer *rest, const struct buffer *data, struct buffer *out)
{
    size_t data_at = 0;

    assert_int_equal(buffer_append_be32(out, 0), ERR_OK);
    for (size_t at = 0; at < rest->len; at++) {
        const uint8_t *field = rest->data + at;
        if (rest->len - at >= ZK_CUT_FIELD_BYTES && get_be32(field) == ZK_CUT_MARK) {
            size_t len = get_be32(field + 8);
            assert_int_equal(buffer_append_be32(out, (uint32_t)len), ERR_OK);
            assert_int_equal(buffer_append(out, data->data + data_at, len), ERR_OK);
            data_at += len;
            at += ZK_CUT_FIELD_BYTES - 1;
        } else {
            assert_int_equal(buffer_append_u8(out, *field), ERR_OK);
        }
    }
    assert_int_equal(data_at, data->len);
    put_be32(out->data, (uint32_t)out->len - 4);
}

/* Takes one packet of the rest. It must have the request's head, which also tells whether it is the last packet. */
static void take_packet(const struct frame *frame, const struct buffer *request, bool is_last,
                        struct buffer *rest)
{
    size_t from = rest->len == 0 ? 0 : 8;
    uint32_t type = get_be32(frame->message + 4);

    assert_int_equal(get_be32(frame->message), get_be32(request->data + 4));
    assert_int_equal(type, get_be32(request->data + 8) | (is_last ? 0 : ZK_CONTINUES));
    assert_int_equal(buffer_append(rest, frame->message + from, frame->message_len - from), ERR_OK);
    put_be32(rest->data + 4, get_be32(request->data + 8));
}

/* Splits the request, and feeds `step` more bytes whenever the parser needs more. Returns the number of packets of
 * the rest. */
static size_t expect_whole(const struct buffer *request, size_t step, bool is_in_packets)
{
    struct large_request cut = {.left = 0};
    size_t packets = 0;
    struct buffer rest = {0};
    struct buffer data = {0};
    struct buffer joined = {0};
    size_t here = LARGE_REQUEST_HEAD_BYTES;
    size_t at = 0;

    assert_true(large_request_is_next(request->data));
    large_request_begin(&cut, request->data, is_in_packets);
    while (cut.left != 0) {
        struct frame frame = {0};
        enum frame_state state = large_request_cut(&cut, request->data + at, here - at, &frame);

        assert_int_not_equal(state, FRAME_MALFORMED);
        if (state == FRAME_PARTIAL) {
            assert_true(here < request->len);
            here = here + step < request->len ? here + step : request->len;
            continue;
        }
        assert_true(frame.message_len <= ZK_PIECE_BYTES);
        at += frame.total_len;
        if (cut.is_piece) {
            assert_int_equal(buffer_append(&data, frame.message, frame.message_len), ERR_OK);
        } else {
            take_packet(&frame, request, cut.left == 0, &rest);
            packets++;
        }
    }
    join(&rest, &data, &joined);
    assert_int_equal(at, request->len);
    assert_int_equal(joined.len, request->len);
    assert_memory_equal(joined.data, request->data, request->len);
    large_request_done(&cut);
    buffer_done(&rest);
    buffer_done(&data);
    buffer_done(&joined);
    return packets;
}

TEST(data_leaves_in_pieces_and_the_rest_names_it)
{
    static const size_t steps[] = {1000, 65536, 1u << 30};
    struct buffer create = {0};
    struct buffer multi = {0};
    struct jute_out out = begin(&create, CREATE);

    put_create(&out, 3 * ZK_PIECE_BYTES - 5, 1, false);
    end(&out);
    make_multi(&multi, 0);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        assert_int_equal(expect_whole(&create, steps[i], false), 1);
        assert_int_equal(expect_whole(&create, steps[i], true), 1);
        assert_int_equal(expect_whole(&multi, steps[i], false), 1);
        assert_int_equal(expect_whole(&multi, steps[i], true), 1);
    }
    buffer_done(&create);
    buffer_done(&multi);
}

TEST(the_parts_of_a_long_transaction_leave_in_packets)
{
    static const size_t steps[] = {1000, 65536, 1u << 30};
    struct buffer multi = {0};

    make_multi(&multi, 12000);
    assert_true(large_request_is_long(multi.data));
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        assert_in_range(expect_whole(&multi, steps[i], true), 10, 20);
    }
    buffer_done(&multi);
}

/* Changes each of its first bytes. The parser must end, and pass on no more bytes than it received. */
TEST(the_parser_ends_on_a_malformed_request)
{
    struct buffer request = {0};

    make_multi(&request, 0);
    for (size_t i = LARGE_REQUEST_HEAD_BYTES; i < 60; i++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            struct large_request cut = {.left = 0};
            enum frame_state is = FRAME_WHOLE;
            size_t at = 0;

            request.data[i] ^= (uint8_t)(1u << bit);
            large_request_begin(&cut, request.data, bit % 2 == 0);
            while (is == FRAME_WHOLE && cut.left != 0) {
                struct frame frame = {0};
                is = large_request_cut(&cut, request.data + at, request.len - at, &frame);
                at += frame.total_len;
                assert_true(at <= request.len);
            }
            assert_int_not_equal(is, FRAME_PARTIAL);
            large_request_done(&cut);
            request.data[i] ^= (uint8_t)(1u << bit);
        }
    }
    buffer_done(&request);
}

TEST(a_rest_that_is_too_large_is_refused)
{
    struct large_request cut = {.left = 0};
    struct buffer request = {0};
    struct jute_out out = begin(&request, MULTI);
    struct frame frame;

    for (size_t i = 0; i < 1100; i++) {
        put_part(&out, CREATE);
        put_create(&out, ZK_CUT_BYTES_MIN - 1, 1, false);
    }
    put_part(&out, -1);
    end(&out);
    large_request_begin(&cut, request.data, false);
    assert_int_equal(large_request_cut(&cut, request.data, request.len, &frame), FRAME_MALFORMED);
    large_request_done(&cut);
    buffer_done(&request);
}

/* Otherwise a connection could buffer as many bytes as the largest request has. */
TEST(a_text_that_is_too_long_is_refused_before_it_comes)
{
    struct large_request cut = {.left = 0};
    struct buffer request = {0};
    struct jute_out out = begin(&request, SET_DATA);
    struct frame frame;

    jute_put_int(&out, 32 * MIB); /* length of the path */
    assert_int_equal(out.err, ERR_OK);
    put_be32(request.data, 48 * MIB);
    large_request_begin(&cut, request.data, false);
    assert_int_equal(large_request_cut(&cut, request.data, request.len, &frame), FRAME_MALFORMED);
    large_request_done(&cut);
    buffer_done(&request);
}

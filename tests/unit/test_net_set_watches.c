/* SPDX-License-Identifier: Apache-2.0
 *
 * A long SetWatches in parts: the same paths in the same lists, whatever pieces its bytes come in.
 */
#include "server/net/set_watches.h"

#include "server/replica.h"
#include "server/zk/zk.h"
#include "tests/lib/test.h"

#define SET_WATCHES2 105u
#define LISTS        5u
#define ZXID         0x1122334455667788ull
#define PATHS        9000u

static void put_text(struct buffer *out, const char *text, size_t len)
{
    assert_int_equal(buffer_append_be32(out, (uint32_t)len), ERR_OK);
    assert_int_equal(buffer_append(out, text, len), ERR_OK);
}

/* Makes the path for `number`. Some paths are long, and one is longer than a part. */
static size_t path_of(size_t number, char path[SET_WATCHES_PART_BYTES * 2])
{
    int len = snprintf(path, 32, "/%06zu", number);
    size_t wanted = number == 77 ? SET_WATCHES_PART_BYTES * 2 - 1 : number % 7 == 0 ? 300 : 0;

    if (wanted > (size_t)len) {
        memset(path + len, 'x', wanted - (size_t)len);
        return wanted;
    }
    return (size_t)len;
}

/* After the length come the lists, with `count` paths each. The second is null, the fourth empty. */
static void make_request(struct buffer *out, size_t count)
{
    char path[SET_WATCHES_PART_BYTES * 2];
    size_t number = 0;

    assert_int_equal(buffer_append_be32(out, 0), ERR_OK);
    assert_int_equal(buffer_append_be32(out, (uint32_t)-8), ERR_OK);
    assert_int_equal(buffer_append_be32(out, SET_WATCHES2), ERR_OK);
    assert_int_equal(buffer_append_be64(out, ZXID), ERR_OK);
    for (size_t list = 0; list < LISTS; list++) {
        size_t paths = list == 1 || list == 3 ? 0 : count;
        assert_int_equal(buffer_append_be32(out, list == 1 ? UINT32_MAX : (uint32_t)paths), ERR_OK);
        for (size_t i = 0; i < paths; i++) {
            put_text(out, path, path_of(number++, path));
        }
    }
    put_be32(out->data, (uint32_t)out->len - 4);
}

/* Appends the paths of a part to each list. Returns true for the last part. */
static bool gather(const struct frame *frame, struct buffer lists[LISTS])
{
    const uint8_t *at = frame->message;
    uint32_t type = get_be32(at + 4);

    assert_int_equal(get_be32(at), (uint32_t)-8);
    assert_int_equal(type & ~(uint32_t)ZK_CONTINUES, SET_WATCHES2);
    assert_true(get_be64(at + 8) == ZXID);
    at += 16;
    for (size_t list = 0; list < LISTS; list++) {
        uint32_t count = get_be32(at);
        at += 4;
        for (; count > 0; count--) {
            size_t len = 4 + get_be32(at);
            assert_int_equal(buffer_append(&lists[list], at, len), ERR_OK);
            at += len;
        }
    }
    assert_ptr_equal(at, frame->message + frame->message_len);
    return (type & ZK_CONTINUES) == 0;
}

/* Splits the request, and feeds `step` more bytes whenever the parser needs more. */
static void expect_whole(const struct buffer *request, size_t step)
{
    struct set_watches all = {.left = 0};
    struct buffer lists[LISTS] = {{0}};
    char path[SET_WATCHES_PART_BYTES * 2];
    size_t at = 0;
    size_t here = SET_WATCHES_HEAD_BYTES;
    size_t number = 0;
    bool is_last = false;

    assert_true(set_watches_is_next(request->data));
    while (at < request->len) {
        struct frame frame = {0};
        enum frame_state state = at == 0
                                     ? set_watches_begin(&all, request->data, here, &frame)
                                     : set_watches_cut(&all, request->data + at, here - at, &frame);
        assert_int_not_equal(state, FRAME_MALFORMED);
        if (state == FRAME_PARTIAL) {
            assert_true(here < request->len);
            here = here + step < request->len ? here + step : request->len;
            continue;
        }
        assert_false(is_last);
        assert_true(frame.message_len < SET_WATCHES_PART_BYTES * 3 + 64);
        is_last = gather(&frame, lists);
        at += frame.total_len;
    }
    assert_true(is_last);
    assert_int_equal(all.left, 0);
    for (size_t list = 0; list < LISTS; list++) {
        for (size_t offset = 0; offset < lists[list].len;) {
            size_t len = path_of(number++, path);
            assert_int_equal(get_be32(lists[list].data + offset), len);
            assert_memory_equal(lists[list].data + offset + 4, path, len);
            offset += 4 + len;
        }
        buffer_done(&lists[list]);
    }
    assert_int_equal(number, PATHS);
    set_watches_done(&all);
}

TEST(all_paths_come_in_bounded_parts)
{
    static const size_t steps[] = {1u << 30, 256u * KIB, 4099, 1};
    struct buffer request = {0};

    make_request(&request, PATHS / 3);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        expect_whole(&request, steps[i]);
    }
    buffer_done(&request);
}

TEST(short_and_other_requests_are_left_alone)
{
    uint8_t head[SET_WATCHES_HEAD_BYTES] = {0};

    put_be32(head + 8, SET_WATCHES2);
    put_be32(head, SET_WATCHES_PART_BYTES);
    assert_false(set_watches_is_next(head));
    put_be32(head, SET_WATCHES_PART_BYTES + 1);
    assert_true(set_watches_is_next(head));
    put_be32(head, UINT32_MAX);
    assert_false(set_watches_is_next(head));
    put_be32(head, SET_WATCHES_PART_BYTES + 1);
    put_be32(head + 8, 4 /* getData */);
    assert_false(set_watches_is_next(head));
}

/* Splits the request until it is malformed or incomplete. */
static enum frame_state cut_all(const struct buffer *request)
{
    struct set_watches all = {.left = 0};
    struct frame frame = {0};
    enum frame_state state = set_watches_begin(&all, request->data, request->len, &frame);

    for (size_t at = frame.total_len; state == FRAME_WHOLE && all.left != 0;
         at += frame.total_len) {
        state = set_watches_cut(&all, request->data + at, request->len - at, &frame);
    }
    set_watches_done(&all);
    return state;
}

TEST(impossible_lengths_are_refused)
{
    struct buffer request = {0};
    uint32_t len = 0;

    make_request(&request, 2000);
    assert_int_equal(cut_all(&request), FRAME_WHOLE);
    len = get_be32(request.data);
    put_be32(request.data, len + 1); /* a byte after the last list */
    assert_int_equal(cut_all(&request), FRAME_MALFORMED);
    put_be32(request.data, len - 1); /* the last list is cut off */
    assert_int_equal(cut_all(&request), FRAME_MALFORMED);
    put_be32(request.data, len);
    put_be32(request.data + SET_WATCHES_HEAD_BYTES, len); /* more paths than there is room for */
    assert_int_equal(cut_all(&request), FRAME_MALFORMED);
    put_be32(request.data + SET_WATCHES_HEAD_BYTES, 2000);
    put_be32(request.data + SET_WATCHES_HEAD_BYTES + 4, UINT32_MAX); /* a path that is null */
    assert_int_equal(cut_all(&request), FRAME_MALFORMED);
    buffer_done(&request);
}

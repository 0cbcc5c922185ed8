/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits a long SetWatches request into short requests ("parts") while its bytes arrive. The replica treats the parts
 * like separate requests, so it can send the events of one part before the next part arrives.
 *
 *     be32 length | xid, type, zxid | lists: three, or five in a SetWatches2
 *     a list: be32 count | paths, each as be32 length and bytes
 */
#include "server/net/set_watches.h"

#include <string.h>

#include "server/zk/zk.h"

#define SET_WATCHES    101u
#define SET_WATCHES2   105u
#define LISTS          3u
#define LISTS2         5u
#define TYPE_AT        4u /* offset of the type in the head */
#define PATH_BYTES_MIN 4u

static unsigned lists_of(uint32_t type)
{
    if (type == SET_WATCHES) {
        return LISTS;
    }
    return type == SET_WATCHES2 ? LISTS2 : 0;
}

bool set_watches_is_next(const uint8_t *bytes)
{
    uint32_t len = get_be32(bytes);

    return len > SET_WATCHES_PART_BYTES && len <= INT32_MAX &&
           lists_of(get_be32(bytes + 4 + TYPE_AT)) != 0;
}

void set_watches_done(struct set_watches *request)
{
    buffer_done(&request->part);
}

/* ---- a part ---- */

/* The progress of the part being built. */
struct cutting {
    struct set_watches *request;
    const uint8_t *bytes;
    size_t len;
    size_t at;       /* input bytes consumed by this part */
    size_t count_at; /* offset in request->part of the current list's count */
};

static void open_list(struct cutting *cutting)
{
    cutting->count_at = cutting->request->part.len;
    buffer_append_be32(&cutting->request->part, 0);
}

/* Starts a new part. In this part, the lists that precede the current list are empty. */
static void begin_part(struct cutting *cutting)
{
    struct set_watches *request = cutting->request;

    buffer_clear(&request->part);
    buffer_append(&request->part, request->head, sizeof(request->head));
    for (unsigned i = 0; i < request->list; i++) {
        open_list(cutting);
    }
}

/* Finishes a part. In this part, the lists that follow the current list are empty. */
static void end_part(struct cutting *cutting, bool is_last)
{
    struct set_watches *request = cutting->request;
    uint8_t *type = request->part.data + TYPE_AT;

    put_be32(type, get_be32(type) | (is_last ? 0 : ZK_CONTINUES));
    for (unsigned i = request->list; i < request->lists; i++) {
        buffer_append_be32(&request->part, 0);
    }
}

/* Peeks at the next be32. Returns FRAME_WHOLE if it has arrived. */
static enum frame_state peek(const struct cutting *cutting, uint32_t *out)
{
    size_t here = cutting->len - cutting->at;

    if (cutting->request->left - cutting->at < 4) {
        return FRAME_MALFORMED;
    }
    *out = here < 4 ? 0 : get_be32(cutting->bytes + cutting->at);
    return here < 4 ? FRAME_PARTIAL : FRAME_WHOLE;
}

static enum frame_state take_count(struct cutting *cutting)
{
    struct set_watches *request = cutting->request;
    uint32_t count = 0;
    enum frame_state state = peek(cutting, &count);

    if (state != FRAME_WHOLE) {
        return state;
    }
    count = count == UINT32_MAX ? 0 : count; /* a null list */
    if (count > (request->left - cutting->at - 4) / PATH_BYTES_MIN) {
        return FRAME_MALFORMED;
    }
    open_list(cutting);
    request->list++;
    request->paths = count;
    cutting->at += 4;
    return FRAME_WHOLE;
}

static enum frame_state take_path(struct cutting *cutting)
{
    struct set_watches *request = cutting->request;
    uint32_t len = 0;
    enum frame_state state = peek(cutting, &len);

    if (state != FRAME_WHOLE) {
        return state;
    }
    if (len > ZK_PACKET_BYTES_MAX || len > request->left - cutting->at - 4) {
        return FRAME_MALFORMED;
    }
    if (cutting->len - cutting->at - 4 < len) {
        return FRAME_PARTIAL;
    }
    buffer_append(&request->part, cutting->bytes + cutting->at, 4 + len);
    uint8_t *count = request->part.data + cutting->count_at;
    put_be32(count, get_be32(count) + 1);
    request->paths--;
    cutting->at += 4 + len;
    return FRAME_WHOLE;
}

enum frame_state set_watches_cut(struct set_watches *request, const uint8_t *bytes, size_t len,
                                 struct frame *out)
{
    struct cutting cutting = {.request = request, .bytes = bytes, .len = len};
    enum frame_state state = FRAME_WHOLE;
    bool is_last = false;

    begin_part(&cutting);
    while (state == FRAME_WHOLE && !is_last && cutting.at < SET_WATCHES_PART_BYTES) {
        state = request->paths > 0 ? take_path(&cutting) : take_count(&cutting);
        is_last = request->paths == 0 && request->list == request->lists;
    }
    if (state == FRAME_MALFORMED || (state == FRAME_PARTIAL && cutting.at == 0) ||
        (is_last && cutting.at != request->left)) {
        return state == FRAME_PARTIAL ? state : FRAME_MALFORMED;
    }
    end_part(&cutting, is_last);
    request->left -= cutting.at;
    *out = (struct frame){
        .message = request->part.data, .message_len = request->part.len, .total_len = cutting.at};
    return FRAME_WHOLE;
}

enum frame_state set_watches_begin(struct set_watches *request, const uint8_t *bytes, size_t len,
                                   struct frame *out)
{
    memcpy(request->head, bytes + 4, sizeof(request->head));
    request->left = get_be32(bytes) - sizeof(request->head);
    request->lists = lists_of(get_be32(request->head + TYPE_AT));
    request->list = 0;
    request->paths = 0;
    enum frame_state state =
        set_watches_cut(request, bytes + SET_WATCHES_HEAD_BYTES, len - SET_WATCHES_HEAD_BYTES, out);
    if (state == FRAME_WHOLE) {
        out->total_len += SET_WATCHES_HEAD_BYTES;
    } else {
        /* No input was consumed, so the request must begin again when more bytes arrive. */
        request->left = 0;
    }
    return state;
}

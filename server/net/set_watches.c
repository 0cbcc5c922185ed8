/* SPDX-License-Identifier: Apache-2.0
 *
 * Splits a long SetWatches into short ones as its bytes arrive. The replica may send the events of one part before
 * it gets the next, as it does for separate requests.
 *
 *     be32 length | xid, type, zxid | lists: three, or five in a SetWatches2
 *     a list: be32 count | paths, each as be32 length and bytes
 */
#include "server/net/set_watches.h"

#include <string.h>

#include "server/zk/zk.h"

#define SET_WATCHES  101u
#define SET_WATCHES2 105u
#define LISTS        3u
#define LISTS2       5u
#define TYPE_AT      4u /* offset of the type in the head */
#define PATH_LEAST   4u

static unsigned lists_of(uint32_t type)
{
    return type == SET_WATCHES ? LISTS : type == SET_WATCHES2 ? LISTS2 : 0;
}

bool set_watches_is_next(const uint8_t *bytes)
{
    uint32_t len = get_be32(bytes);

    return len > SET_WATCHES_PART_BYTES && len <= INT32_MAX &&
           lists_of(get_be32(bytes + 4 + TYPE_AT)) != 0;
}

void set_watches_done(struct set_watches *all)
{
    buffer_done(&all->part);
}

/* ---- a part ---- */

/* The progress of the part being built. */
struct cutting {
    struct set_watches *all;
    const uint8_t *bytes;
    size_t len;
    size_t at;       /* input bytes consumed by this part */
    size_t count_at; /* offset in all->part of the current list's count */
};

static enum err open_list(struct cutting *cutting)
{
    cutting->count_at = cutting->all->part.len;
    return buffer_append_be32(&cutting->all->part, 0);
}

/* Starts a part. The lists before the current one are empty in it. */
static enum err begin_part(struct cutting *cutting)
{
    struct set_watches *all = cutting->all;
    enum err err = ERR_OK;

    buffer_clear(&all->part);
    err = buffer_append(&all->part, all->head, sizeof(all->head));
    for (unsigned i = 0; i < all->list && err == ERR_OK; i++) {
        err = open_list(cutting);
    }
    return err;
}

/* Finishes a part. The lists after the current one are empty in it. */
static enum err end_part(struct cutting *cutting, bool is_last)
{
    struct set_watches *all = cutting->all;
    uint8_t *type = all->part.data + TYPE_AT;
    enum err err = ERR_OK;

    put_be32(type, get_be32(type) | (is_last ? 0 : ZK_CONTINUES));
    for (unsigned i = all->list; i < all->lists && err == ERR_OK; i++) {
        err = buffer_append_be32(&all->part, 0);
    }
    return err;
}

/* Peeks at the next be32. FRAME_WHOLE: it has arrived. */
static enum frame_state look(const struct cutting *cutting, uint32_t *out)
{
    size_t here = cutting->len - cutting->at;

    if (cutting->all->left - cutting->at < 4) {
        return FRAME_MALFORMED;
    }
    *out = here < 4 ? 0 : get_be32(cutting->bytes + cutting->at);
    return here < 4 ? FRAME_PARTIAL : FRAME_WHOLE;
}

static enum frame_state take_count(struct cutting *cutting)
{
    struct set_watches *all = cutting->all;
    uint32_t count = 0;
    enum frame_state state = look(cutting, &count);

    if (state != FRAME_WHOLE) {
        return state;
    }
    count = count == UINT32_MAX ? 0 : count; /* a null list */
    if (count > (all->left - cutting->at - 4) / PATH_LEAST || open_list(cutting) != ERR_OK) {
        return FRAME_MALFORMED;
    }
    all->list++;
    all->paths = count;
    cutting->at += 4;
    return FRAME_WHOLE;
}

static enum frame_state take_path(struct cutting *cutting)
{
    struct set_watches *all = cutting->all;
    uint8_t *count = NULL;
    uint32_t len = 0;
    enum frame_state state = look(cutting, &len);

    if (state != FRAME_WHOLE) {
        return state;
    }
    if (len > ZK_PACKET_BYTES_MAX || len > all->left - cutting->at - 4) {
        return FRAME_MALFORMED;
    }
    if (cutting->len - cutting->at - 4 < len) {
        return FRAME_PARTIAL;
    }
    if (buffer_append(&all->part, cutting->bytes + cutting->at, 4 + len) != ERR_OK) {
        return FRAME_MALFORMED;
    }
    count = all->part.data + cutting->count_at;
    put_be32(count, get_be32(count) + 1);
    all->paths--;
    cutting->at += 4 + len;
    return FRAME_WHOLE;
}

enum frame_state set_watches_cut(struct set_watches *all, const uint8_t *bytes, size_t len,
                                 struct frame *out)
{
    struct cutting cutting = {.all = all, .bytes = bytes, .len = len};
    enum frame_state state = begin_part(&cutting) == ERR_OK ? FRAME_WHOLE : FRAME_MALFORMED;
    bool is_last = false;

    while (state == FRAME_WHOLE && !is_last && cutting.at < SET_WATCHES_PART_BYTES) {
        state = all->paths > 0 ? take_path(&cutting) : take_count(&cutting);
        is_last = all->paths == 0 && all->list == all->lists;
    }
    if (state == FRAME_MALFORMED || (state == FRAME_PARTIAL && cutting.at == 0) ||
        (is_last && cutting.at != all->left) || end_part(&cutting, is_last) != ERR_OK) {
        return state == FRAME_PARTIAL ? state : FRAME_MALFORMED;
    }
    all->left -= cutting.at;
    *out = (struct frame){
        .message = all->part.data, .message_len = all->part.len, .total_len = cutting.at};
    return FRAME_WHOLE;
}

enum frame_state set_watches_begin(struct set_watches *all, const uint8_t *bytes, size_t len,
                                   struct frame *out)
{
    enum frame_state state = FRAME_PARTIAL;

    memcpy(all->head, bytes + 4, sizeof(all->head));
    all->left = get_be32(bytes) - sizeof(all->head);
    all->lists = lists_of(get_be32(all->head + TYPE_AT));
    all->list = 0;
    all->paths = 0;
    state = set_watches_cut(all, bytes + SET_WATCHES_HEAD_BYTES, len - SET_WATCHES_HEAD_BYTES, out);
    if (state == FRAME_WHOLE) {
        out->total_len += SET_WATCHES_HEAD_BYTES;
    } else {
        all->left = 0; /* the next call parses the head again */
    }
    return state;
}

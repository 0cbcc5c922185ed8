/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores packed names in copy-on-write parts of a few KiB. Adding or removing a name moves few bytes, and an old view
 * costs only the memory of the parts that have changed since.
 *
 * Invariants:
 *   1. The slots are sorted by `first`. A slot's part holds, in any order, the names whose cookies are at least this
 *      slot's `first` and below the next slot's. The part of the first slot also holds all lower cookies.
 *   2. A part with more than one reference is never modified; a writer copies it first.
 */
#include "server/zk/zk_packed.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/array.h"
#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/wire/jute.h"
#include "server/zk/zk_name.h"

#define PART_BYTES   (8u * KIB)
#define LENGTH_BYTES 4u /* length prefix of each name */

struct part {
    size_t refs; /* reference count: the set and its views */
    struct buffer names;
};

struct slot {
    uint64_t first; /* lowest cookie of the slot */
    struct part *part;
};

/* ---- parts ---- */

static size_t memory_of(const struct part *part)
{
    return sizeof(*part) + part->names.capacity;
}

/* Creates a part with a copy of `names`. */
static struct part *part_new(size_t *memory, const uint8_t *names, size_t len)
{
    struct part *part = xcalloc(1, sizeof(*part));

    buffer_append(&part->names, names, len);
    part->refs = 1;
    *memory += memory_of(part);
    return part;
}

static void part_unref(size_t *memory, struct part *part)
{
    CHECK_OP(part->refs, >, 0u);
    part->refs--;
    if (part->refs == 0) {
        *memory -= memory_of(part);
        buffer_done(&part->names);
        free(part);
    }
}

/* ---- slots ---- */

static size_t count_of(const struct zk_packed *packed)
{
    return packed->slots.count;
}

static struct slot *slot_at(const struct zk_packed *packed, size_t at)
{
    return &packed->slots.items[at];
}

static void insert_slot(struct zk_packed *packed, size_t at, uint64_t first, struct part *part)
{
    struct slot slot = {.first = first, .part = part};
    size_t following = count_of(packed) - at;

    ARRAY_APPEND(&packed->slots, slot);
    memmove(slot_at(packed, at) + 1, slot_at(packed, at), following * sizeof(slot));
    *slot_at(packed, at) = slot;
}

static void remove_slot(struct zk_packed *packed, size_t at)
{
    size_t following = count_of(packed) - at - 1;

    part_unref(packed->memory, slot_at(packed, at)->part);
    memmove(slot_at(packed, at), slot_at(packed, at) + 1, following * sizeof(struct slot));
    packed->slots.count--;
}

/* The index of the slot that covers `cookie`. At least one slot must exist. */
static size_t find_slot(const struct zk_packed *packed, uint64_t cookie)
{
    size_t low = 0;

    for (size_t high = count_of(packed); high - low > 1;) {
        size_t middle = low + (high - low) / 2;
        if (slot_at(packed, middle)->first <= cookie) {
            low = middle;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Returns the slot's part for writing. A shared part is copied first. */
static struct part *writable_part(struct zk_packed *packed, size_t at)
{
    struct slot *slot = slot_at(packed, at);
    struct part *copy = slot->part;

    if (copy->refs > 1) {
        copy = part_new(packed->memory, copy->names.data, copy->names.len);
        part_unref(packed->memory, slot->part);
        slot->part = copy;
    }
    return copy;
}

/* ---- names ---- */

/* Returns the name at *at, including its length prefix, and advances *at. */
static struct jute_bytes take_entry(const struct buffer *names, size_t *at)
{
    struct jute_bytes entry = {.data = names->data + *at,
                               .len = LENGTH_BYTES + get_be32(names->data + *at)};

    *at += entry.len;
    CHECK_OP(*at, <=, names->len);
    return entry;
}

static uint64_t cookie_of(const struct jute_bytes *entry)
{
    return zk_name_cookie(entry->data + LENGTH_BYTES, entry->len - LENGTH_BYTES);
}

/* Returns the cookie at which to split a part, or 0 if all its names have the same cookie. That can happen, because a
 * client can choose names with colliding hashes on purpose. */
static uint64_t find_middle(const struct buffer *names)
{
    uint64_t low = UINT64_MAX;
    uint64_t high = 0;

    for (size_t at = 0; at < names->len;) {
        struct jute_bytes entry = take_entry(names, &at);
        uint64_t cookie = cookie_of(&entry);
        low = cookie < low ? cookie : low;
        high = cookie > high ? cookie : high;
    }
    return low != high ? low + (high - low) / 2 + 1 : 0;
}

static enum err split(struct zk_packed *packed, size_t slot)
{
    const struct buffer *names = &slot_at(packed, slot)->part->names;
    uint64_t middle = find_middle(names);
    AUTO(buffer_done) struct buffer lower = {0};
    AUTO(buffer_done) struct buffer upper = {0};

    if (middle == 0) {
        return ERR_TOO_BIG; /* The part is full and cannot be split. */
    }
    for (size_t at = 0; at < names->len;) {
        struct jute_bytes entry = take_entry(names, &at);
        buffer_append(cookie_of(&entry) >= middle ? &upper : &lower, entry.data, entry.len);
    }
    part_unref(packed->memory, slot_at(packed, slot)->part);
    slot_at(packed, slot)->part = part_new(packed->memory, lower.data, lower.len);
    insert_slot(packed, slot + 1, middle, part_new(packed->memory, upper.data, upper.len));
    return ERR_OK;
}

/* Makes room for `bytes` in the part that covers `cookie`. */
static enum err make_room(struct zk_packed *packed, uint64_t cookie, size_t bytes)
{
    size_t count = count_of(packed);
    size_t at = find_slot(packed, cookie);
    size_t len = count != 0 ? slot_at(packed, at)->part->names.len : 0;

    if (count != 0 && (len == 0 || len + bytes <= PART_BYTES)) {
        return ERR_OK;
    }
    if (count != 0 && cookie <= packed->highest) {
        return split(packed, at);
    }
    insert_slot(packed, count, cookie, part_new(packed->memory, NULL, 0));
    return ERR_OK;
}

enum err zk_packed_add(struct zk_packed *packed, uint64_t cookie, const uint8_t *name, size_t len)
{
    TRY(make_room(packed, cookie, LENGTH_BYTES + len));
    struct part *part = writable_part(packed, find_slot(packed, cookie));
    struct jute_out out = {.buffer = &part->names};
    *packed->memory -= memory_of(part);
    size_t before = part->names.len;
    zk_name_put(&out, name, len);
    *packed->memory += memory_of(part);
    packed->bytes += part->names.len - before;
    packed->count++;
    packed->highest = cookie > packed->highest ? cookie : packed->highest;
    return ERR_OK;
}

/* The offset of an entry, which must exist. */
static size_t find_entry(const struct buffer *names, const struct buffer *wanted)
{
    uint8_t last = wanted->data[wanted->len - 1];
    size_t at = 0;

    while (at < names->len) {
        size_t len = LENGTH_BYTES + get_be32(names->data + at);
        if (len == wanted->len && names->data[at + len - 1] == last &&
            memcmp(names->data + at, wanted->data, len) == 0) {
            break;
        }
        at += len;
    }
    CHECK_OP(at, <, names->len);
    return at;
}

/* Merges a part with its neighbour if both have become small. */
static void merge(struct zk_packed *packed, size_t at)
{
    size_t low = at != 0 && at + 1 == count_of(packed) ? at - 1 : at;
    struct part *part = slot_at(packed, low)->part;

    if (low + 1 == count_of(packed)) {
        return;
    }
    const struct buffer *next = &slot_at(packed, low + 1)->part->names;
    if (part->names.len + next->len > PART_BYTES / 2) {
        return;
    }
    part = writable_part(packed, low);
    *packed->memory -= memory_of(part);
    buffer_append(&part->names, next->data, next->len);
    *packed->memory += memory_of(part);
    remove_slot(packed, low + 1);
}

void zk_packed_remove(struct zk_packed *packed, uint64_t cookie, const uint8_t *name, size_t len)
{
    struct jute_out wanted = {.buffer = &packed->wanted};

    CHECK_OP(packed->count, >, 0u);
    size_t slot = find_slot(packed, cookie);
    struct part *part = writable_part(packed, slot);
    buffer_clear(&packed->wanted);
    zk_name_put(&wanted, name, len);
    size_t at = find_entry(&part->names, &packed->wanted);
    part->names.len -= packed->wanted.len;
    memmove(part->names.data + at, part->names.data + at + packed->wanted.len,
            part->names.len - at);
    packed->bytes -= packed->wanted.len;
    packed->count--;
    merge(packed, slot);
}

void zk_packed_init(struct zk_packed *packed, size_t *memory)
{
    *packed = (struct zk_packed){.memory = memory};
}

void zk_packed_done(struct zk_packed *packed)
{
    for (size_t i = 0; i < count_of(packed); i++) {
        part_unref(packed->memory, slot_at(packed, i)->part);
    }
    ARRAY_DONE(&packed->slots);
    buffer_done(&packed->wanted);
}

/* ---- views ---- */

static struct part *view_part(const struct zk_packed_view *view, size_t at)
{
    return view->parts.items[at];
}

void zk_packed_view_open(const struct zk_packed *packed, struct zk_packed_view *out)
{
    *out = (struct zk_packed_view){.memory = packed->memory};
    for (size_t i = 0; i < count_of(packed); i++) {
        struct part *part = slot_at(packed, i)->part;
        ARRAY_APPEND(&out->parts, part);
        part->refs++;
    }
}

const struct buffer *zk_packed_next(struct zk_packed_view *view)
{
    if (view->at != 0) {
        part_unref(view->memory, view_part(view, view->at - 1));
    }
    view->at++;
    return view->at - 1 < view->parts.count ? &view_part(view, view->at - 1)->names : NULL;
}

void zk_packed_view_done(struct zk_packed_view *view)
{
    /* Start at the part that was returned last, because the view still holds a reference to it. */
    for (size_t i = view->at != 0 ? view->at - 1 : 0; i < view->parts.count; i++) {
        part_unref(view->memory, view_part(view, i));
    }
    ARRAY_DONE(&view->parts);
    *view = (struct zk_packed_view){.at = 0};
}

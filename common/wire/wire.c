/* SPDX-License-Identifier: Apache-2.0
 *
 * Packs and unpacks the messages of wire.proto.
 *
 * protobuf-c unpacks into an arena. So a message needs few calls of malloc and one call to free it, and a hostile
 * message can allocate only a limited amount.
 *
 * Invariants:
 *   1. The first chunk begins with struct arena, directly followed by the message. So wire_free can find the arena from
 *      the message's address.
 *   2. A returned message has a body in each oneof and known numbers in each enum field,
 *      at every depth.
 */
#include "common/wire/wire.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/version.h"
#include "common/wire/frame.h"

#define ALIGNMENT 16u

/* An unpacked message is allowed to use ARENA_BYTES_MIN, plus ARENA_BYTES_PER_BYTE for each packed byte. A message that
 * needs more is treated as hostile. The factor is large because small elements grow a lot: 6 packed bytes can become a
 * struct of 48 bytes, a pointer and some bookkeeping. Never change these two, or PARTS_BYTES_PER_BYTE: they decide
 * whether a log entry is applied. */
#define ARENA_BYTES_MIN      ((size_t)256 * KIB)
#define ARENA_BYTES_PER_BYTE 32u

/* The parts of a transaction grow more: 10 packed bytes can become three structs with 500 bytes. So a message gets this much
 * in addition, a log entry only from FEATURE_TINY_PARTS on. That has no PARTS_BYTES_MAX, because it must hold whatever a replica has
 * admitted. It needs some limit: an upload has a client's own bytes, and protobuf-c merges a repeated field in quadratic space. */
#define PARTS_BYTES_PER_BYTE 128u
#define PARTS_BYTES_MAX      ((size_t)512 * MULTI_PARTS_LIMIT)

#define MOSTLY_DATA_BYTES (512u * KIB) /* A message of this size usually carries file data. */

struct chunk {
    struct chunk *next;
    size_t room;
    size_t used;
    _Alignas(ALIGNMENT) uint8_t bytes[];
};

/* This struct is stored at the start of the arena's first chunk. */
struct arena {
    struct chunk *newest;
    size_t bytes; /* total size of all chunks */
    size_t bytes_max;
    bool is_in_place; /* bytes fields point into the packed message */
};

static size_t aligned(size_t len)
{
    return (len + ALIGNMENT - 1) & ~(size_t)(ALIGNMENT - 1);
}

static size_t usual_bytes_max(size_t message_len)
{
    return ARENA_BYTES_MIN + message_len * ARENA_BYTES_PER_BYTE;
}

static struct arena *arena_new(size_t message_len, size_t bytes_max)
{
    /* This is enough for the structs and the bytes of most messages. */
    size_t room = aligned(2048 + message_len + message_len / 2);
    struct chunk *chunk = xmalloc(sizeof(*chunk) + room);
    struct arena *arena = (struct arena *)(void *)chunk->bytes;

    *chunk = (struct chunk){.room = room, .used = aligned(sizeof(*arena))};
    *arena = (struct arena){
        .newest = chunk,
        .bytes = room,
        .bytes_max = bytes_max,
    };
    return arena;
}

static void arena_free(struct arena *arena)
{
    struct chunk *chunk = arena->newest;

    while (chunk != NULL) {
        struct chunk *next = chunk->next;
        free(chunk); /* the last chunk holds the arena itself */
        chunk = next;
    }
}

/* Adds a chunk with room for `len` bytes. Each new chunk doubles the size of the arena, so few chunks are needed. */
static struct chunk *arena_grow(struct arena *arena, size_t len)
{
    size_t room = len > arena->bytes ? len : arena->bytes;

    if (len > arena->bytes_max - arena->bytes) {
        return NULL;
    }
    if (room > arena->bytes_max - arena->bytes) {
        room = arena->bytes_max - arena->bytes;
    }
    struct chunk *chunk = xmalloc(sizeof(*chunk) + room);
    *chunk = (struct chunk){.next = arena->newest, .room = room};
    arena->newest = chunk;
    arena->bytes += room;
    return chunk;
}

static void *arena_take(void *arg, size_t len)
{
    struct arena *arena = arg;
    struct chunk *chunk = arena->newest;

    if (len > arena->bytes_max) {
        return NULL;
    }
    len = aligned(len != 0 ? len : 1);
    if (len > chunk->room - chunk->used) {
        chunk = arena_grow(arena, len);
        if (chunk == NULL) {
            return NULL;
        }
    }
    uint8_t *bytes = chunk->bytes + chunk->used;
    chunk->used += len;
    return bytes;
}

/* Does nothing: memory is freed only with the whole arena. */
static void arena_ignore_free(void *arg, void *pointer)
{
    (void)arg;
    (void)pointer;
}

/* Returns the message's arena, which is stored right before the message (invariant 1). */
static struct arena *arena_of(ProtobufCMessage *message)
{
    return (struct arena *)(void *)((uint8_t *)message - aligned(sizeof(struct arena)));
}

static bool enums_are_known(const ProtobufCFieldDescriptor *field, const uint8_t *base)
{
    const int32_t *value = (const int32_t *)(const void *)(base + field->offset);
    size_t count = 1;

    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        count = *(const size_t *)(const void *)(base + field->quantifier_offset);
        value = *(const int32_t *const *)(const void *)(base + field->offset);
    }
    for (size_t i = 0; i < count; i++) {
        if (protobuf_c_enum_descriptor_get_value(field->descriptor, value[i]) == NULL) {
            return false;
        }
    }
    return true;
}

/* `field` belongs to a oneof. Returns the number of the field that is set in this oneof, or 0 if no field is set. */
static uint32_t oneof_case(const ProtobufCFieldDescriptor *field, const uint8_t *base)
{
    return *(const uint32_t *)(const void *)(base + field->quantifier_offset);
}

static bool message_is_valid(const ProtobufCMessage *message, bool strict);

static bool submessages_are_valid(const ProtobufCFieldDescriptor *field, const uint8_t *base,
                                  bool strict)
{
    const void *member = base + field->offset;

    if (field->label != PROTOBUF_C_LABEL_REPEATED) {
        const ProtobufCMessage *one = *(const ProtobufCMessage *const *)member;
        return one == NULL || message_is_valid(one, strict);
    }
    const ProtobufCMessage *const *all = *(const ProtobufCMessage *const *const *)member;
    size_t count = *(const size_t *)(const void *)(base + field->quantifier_offset);
    for (size_t i = 0; i < count; i++) {
        if (!message_is_valid(all[i], strict)) {
            return false;
        }
    }
    return true;
}

/* Checks that each oneof is set and each enum number is known. With `strict`, also checks that no field is unknown. The
 * recursion is bounded, because no message type contains itself. */
static bool message_is_valid(const ProtobufCMessage *message, bool strict)
{
    const ProtobufCMessageDescriptor *type = message->descriptor;
    const uint8_t *base = (const uint8_t *)message;

    if (strict && message->n_unknown_fields != 0) {
        return false;
    }
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
            uint32_t set = oneof_case(field, base);
            if (set == 0) {
                return false;
            }
            if (set != field->id) {
                continue; /* another field of the oneof is set */
            }
        }
        if (field->type == PROTOBUF_C_TYPE_ENUM && !enums_are_known(field, base)) {
            return false;
        }
        if (field->type == PROTOBUF_C_TYPE_MESSAGE && !submessages_are_valid(field, base, strict)) {
            return false;
        }
    }
    return true;
}

/* ---- fast path for common messages ---- */

#define TAG_BYTES    2u
#define LENGTH_BYTES 4u
#define NUMBER_BYTES 9u

/* Reads a varint. Returns false if the varint is incomplete or longer than bytes_max. bytes_max must not exceed
 * NUMBER_BYTES. */
static bool read_number(const uint8_t **at, const uint8_t *end, unsigned bytes_max, uint64_t *out)
{
    uint64_t number = 0;

    for (unsigned shift = 0; shift < bytes_max * 7 && *at < end; shift += 7) {
        uint8_t byte = *(*at)++;
        number |= (uint64_t)(byte & 0x7f) << shift;
        if ((byte & 0x80) == 0) {
            *out = number;
            return true;
        }
    }
    return false;
}

static ProtobufCMessage *read_fast(const ProtobufCMessageDescriptor *type, struct arena *arena,
                                   const uint8_t *at, const uint8_t *end);

/* Allocates without growing the arena; NULL if there is no room. */
static void *take_without_growing(struct arena *arena, size_t len)
{
    const struct chunk *chunk = arena->newest;

    return aligned(len) <= chunk->room - chunk->used ? arena_take(arena, len) : NULL;
}

/* Sets a numeric field. */
static bool set_number(const ProtobufCFieldDescriptor *field, uint64_t number, void *member)
{
    ProtobufCType type = field->type;

    if (type == PROTOBUF_C_TYPE_UINT64 || type == PROTOBUF_C_TYPE_INT64) {
        *(uint64_t *)member = number;
        return true;
    }
    if (type == PROTOBUF_C_TYPE_BOOL) {
        *(protobuf_c_boolean *)member = number != 0;
        return true;
    }
    if (number > INT32_MAX) {
        return false;
    }
    *(uint32_t *)member = (uint32_t)number;
    return type == PROTOBUF_C_TYPE_UINT32 || type == PROTOBUF_C_TYPE_INT32 ||
           (type == PROTOBUF_C_TYPE_ENUM &&
            protobuf_c_enum_descriptor_get_value(field->descriptor, (int)number) != NULL);
}

/* Sets a bytes field or a submessage. */
static bool set_bytes(const ProtobufCFieldDescriptor *field, struct arena *arena,
                      const uint8_t *bytes, size_t len, void *member)
{
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        ProtobufCMessage *message = read_fast(field->descriptor, arena, bytes, bytes + len);
        *(ProtobufCMessage **)member = message;
        return message != NULL;
    }
    if (field->type != PROTOBUF_C_TYPE_BYTES || len == 0) {
        return false;
    }
    if (arena->is_in_place) {
        /* protobuf-c has no type for constant bytes. */
        const union {
            const uint8_t *constant;
            uint8_t *plain;
        } same = {.constant = bytes};
        *(ProtobufCBinaryData *)member = (ProtobufCBinaryData){.len = len, .data = same.plain};
        return true;
    }
    ProtobufCBinaryData data = {.len = len, .data = take_without_growing(arena, len)};
    if (data.data == NULL) {
        return false;
    }
    memcpy(data.data, bytes, len);
    *(ProtobufCBinaryData *)member = data;
    return true;
}

/* Reads the next field, whose number must be higher than the previous one's. */
static bool read_field(ProtobufCMessage *message, struct arena *arena, const uint8_t **at,
                       const uint8_t *end, uint64_t *id)
{
    uint8_t *base = (uint8_t *)message;
    uint64_t tag = 0;
    uint64_t number = 0;

    if (!read_number(at, end, TAG_BYTES, &tag) || tag >> 3 <= *id) {
        return false;
    }
    *id = tag >> 3;
    bool is_number = (tag & 7) == PROTOBUF_C_WIRE_TYPE_VARINT;
    if (!read_number(at, end, is_number ? NUMBER_BYTES : LENGTH_BYTES, &number)) {
        return false;
    }
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(message->descriptor, (unsigned)*id);
    if (field == NULL || field->label == PROTOBUF_C_LABEL_REPEATED) {
        return false;
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        if (oneof_case(field, base) != 0) {
            return false;
        }
        *(uint32_t *)(void *)(base + field->quantifier_offset) = field->id;
    }
    if (is_number) {
        return set_number(field, number, base + field->offset);
    }
    if ((tag & 7) != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED || number > (size_t)(end - *at)) {
        return false;
    }
    *at += number;
    return set_bytes(field, arena, *at - number, (size_t)number, base + field->offset);
}

/* True if each oneof of the message has a body. */
static bool oneofs_are_set(const ProtobufCMessageDescriptor *type, const uint8_t *base)
{
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0 && oneof_case(field, base) == 0) {
            return false;
        }
    }
    return true;
}

/* The fast path of unpacking. It requires that the fields of the message are in ascending order, occur once each and
 * have no repeated type. Most log entries meet these conditions, and protobuf-c takes several times as long to parse
 * them. The result is valid, and equals the result of protobuf-c. Returns NULL for any other message, including a
 * malformed one. The caller then falls back to protobuf-c. */
static ProtobufCMessage *read_fast(const ProtobufCMessageDescriptor *type, struct arena *arena,
                                   const uint8_t *at, const uint8_t *end)
{
    ProtobufCMessage *message = take_without_growing(arena, type->sizeof_message);
    uint64_t id = 0;

    if (message == NULL) {
        return NULL;
    }
    type->message_init(message);
    while (at < end) {
        if (!read_field(message, arena, &at, end, &id)) {
            return NULL;
        }
    }
    return oneofs_are_set(type, (const uint8_t *)message) ? message : NULL;
}

/* ---- Any message ---- */

static enum err unpack(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                       bool strict, size_t bytes_max, ProtobufCMessage **out)
{
    ProtobufCAllocator allocator = {.alloc = arena_take, .free = arena_ignore_free};
    static const uint8_t nothing;

    *out = NULL;
    if (len > FRAME_BYTES_MAX) {
        return ERR_MALFORMED;
    }
    struct arena *arena = arena_new(len, bytes_max);
    size_t used = arena->newest->used;
    bytes = len != 0 ? bytes : &nothing;
    *out = read_fast(type, arena, bytes, bytes + len);
    if (*out != NULL) {
        return ERR_OK;
    }
    arena->newest->used = used;
    allocator.allocator_data = arena;
    ProtobufCMessage *message = protobuf_c_message_unpack(type, &allocator, len, bytes);
    CHECK(message == NULL || arena_of(message) == arena);
    if (message != NULL && message_is_valid(message, strict)) {
        *out = message;
        return ERR_OK;
    }
    arena_free(arena);
    return ERR_MALFORMED;
}

enum err wire_unpack(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t len,
                     ProtobufCMessage **out)
{
    size_t bytes_max = usual_bytes_max(len) + MIN(len * PARTS_BYTES_PER_BYTE, PARTS_BYTES_MAX);

    return unpack(type, bytes, len, /* strict */ false, bytes_max, out);
}

enum err wire_unpack_strict(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                            size_t len, uint32_t level, ProtobufCMessage **out)
{
    size_t for_parts = level >= FEATURE_TINY_PARTS ? len * PARTS_BYTES_PER_BYTE : 0;

    return unpack(type, bytes, len, /* strict */ true, usual_bytes_max(len) + for_parts, out);
}

/* Returns NULL if the fast path does not apply. */
static ProtobufCMessage *read_in_place(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                                       size_t len)
{
    if (len == 0 || len > FRAME_BYTES_MAX) {
        return NULL;
    }
    struct arena *arena = arena_new(0, ARENA_BYTES_MIN);
    arena->is_in_place = true;
    ProtobufCMessage *message = read_fast(type, arena, bytes, bytes + len);
    if (message == NULL) {
        arena_free(arena);
    }
    return message;
}

enum err wire_unpack_in_place(const ProtobufCMessageDescriptor *type, const uint8_t *bytes,
                              size_t len, uint32_t level, ProtobufCMessage **out)
{
    *out = read_in_place(type, bytes, len);
    return *out != NULL ? ERR_OK : wire_unpack_strict(type, bytes, len, level, out);
}

void wire_free(ProtobufCMessage *message)
{
    if (message != NULL) {
        arena_free(arena_of(message));
    }
}

/* A ProtobufCBuffer that fills memory of sufficient size. */
struct filler {
    ProtobufCBuffer base;
    uint8_t *to;
};

static void fill(ProtobufCBuffer *buffer, size_t len, const uint8_t *bytes)
{
    struct filler *filler = (struct filler *)buffer;

    if (len != 0) {
        filler->to = mempcpy(filler->to, bytes, len);
    }
}

void wire_pack_to(const ProtobufCMessage *message, uint8_t *to, size_t len)
{
    struct filler filler = {.base.append = fill, .to = to};
    /* protobuf_c_message_pack moves each nested message once more, to make room for its length. The other function
     * measures each nested message first, which is quicker only if most of its bytes are file data. */
    size_t packed = len < MOSTLY_DATA_BYTES
                        ? protobuf_c_message_pack(message, to)
                        : protobuf_c_message_pack_to_buffer(message, &filler.base);

    CHECK_OP(packed, ==, len);
}

enum err wire_pack(const ProtobufCMessage *message, struct buffer *out)
{
    size_t len = protobuf_c_message_get_packed_size(message);

    if (len > FRAME_BYTES_MAX || !buffer_has_room(out, len)) {
        return ERR_TOO_BIG;
    }
    wire_pack_to(message, buffer_reserve(out, len), len);
    out->len += len;
    return ERR_OK;
}

enum err wire_frame(const ProtobufCMessage *message, const void *raw, size_t raw_len,
                    struct buffer *out)
{
    size_t start = 0;

    TRY(frame_begin(out, &start));
    if (wire_pack(message, out) != ERR_OK || !buffer_has_room(out, raw_len)) {
        out->len = start;
        return ERR_TOO_BIG;
    }
    buffer_append(out, raw, raw_len);
    return frame_end(out, start, raw_len);
}

const char *wire_mirror_health(Wire__MirrorHealth health)
{
    static const char *const words[] = {[WIRE__MIRROR_HEALTH__MIRROR_WHOLE] = "whole",
                                        [WIRE__MIRROR_HEALTH__MIRROR_PARTIAL] = "partial",
                                        [WIRE__MIRROR_HEALTH__MIRROR_FAILING] = "failing",
                                        [WIRE__MIRROR_HEALTH__MIRROR_OFF] = "off"};

    return words[health];
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and builds checksummed frames.
 *
 * Invariants:
 *   1. A frame that frame_parse reports as whole lies within the given bytes and within every limit, and its
 *      checksum is right.
 *   2. Lengths are checked before anything is computed from them, and as soon as they arrive: a connection never
 *      waits for (or allocates) more than FRAME_BYTES_MAX.
 */
#include "common/wire/frame.h"

#include <stdbool.h>
#include <string.h>
#include <sys/param.h>

/* Inline xxHash. Its state is then a complete type that can be put on the stack, so a checksum needs no allocation. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/base/check.h"
#include "common/base/limits.h"

enum offset {
    OFFSET_MAGIC = 0,
    OFFSET_MESSAGE_BYTES = 4,
    OFFSET_RAW_BYTES = 8,
    OFFSET_ZERO = 12,
    OFFSET_CHECKSUM = 16,
};

static const uint8_t magic[4] = {0xd1, 'Q', 'F', 0x01};

/* True if these lengths are within the limits. */
static bool lengths_are_allowed(size_t message_len, size_t raw_len)
{
    const size_t body_bytes_max = FRAME_BYTES_MAX - FRAME_HEADER_BYTES;

    return message_len <= body_bytes_max && raw_len <= FRAME_RAW_BYTES_MAX &&
           raw_len <= body_bytes_max - message_len;
}

/* Computes the checksum over the body and the header. The checksum field itself is excluded. */
static uint64_t checksum(const uint8_t *frame, size_t body_len)
{
    XXH3_state_t state;

    XXH3_INITSTATE(&state);
    CHECK(XXH3_64bits_reset(&state) == XXH_OK);
    CHECK(XXH3_64bits_update(&state, frame, OFFSET_CHECKSUM) == XXH_OK);
    CHECK(XXH3_64bits_update(&state, frame + FRAME_HEADER_BYTES, body_len) == XXH_OK);
    return XXH3_64bits_digest(&state);
}

enum frame_state frame_parse(const uint8_t *bytes, size_t len, struct frame *out)
{
    /* Check as much of the header as has arrived. */
    size_t message_len = len >= OFFSET_RAW_BYTES ? get_be32(bytes + OFFSET_MESSAGE_BYTES) : 0;
    size_t raw_len = len >= OFFSET_ZERO ? get_be32(bytes + OFFSET_RAW_BYTES) : 0;
    uint32_t zero = len >= OFFSET_CHECKSUM ? get_be32(bytes + OFFSET_ZERO) : 0;

    if ((len != 0 && memcmp(bytes, magic, MIN(len, sizeof(magic))) != 0) ||
        !lengths_are_allowed(message_len, raw_len) || zero != 0) {
        return FRAME_MALFORMED;
    }
    out->total_len = FRAME_HEADER_BYTES + message_len + raw_len;
    if (len < out->total_len) {
        return FRAME_PARTIAL;
    }
    if (checksum(bytes, message_len + raw_len) != get_be64(bytes + OFFSET_CHECKSUM)) {
        return FRAME_MALFORMED;
    }
    out->message = bytes + FRAME_HEADER_BYTES;
    out->message_len = message_len;
    out->raw = out->message + message_len;
    out->raw_len = raw_len;
    return FRAME_WHOLE;
}

enum err frame_begin(struct buffer *out, size_t *out_start)
{
    static const uint8_t header[FRAME_HEADER_BYTES];

    if (buffer_reserve(out, sizeof header) == NULL) {
        return ERR_TOO_BIG;
    }
    *out_start = out->len;
    buffer_append(out, header, sizeof header);
    return ERR_OK;
}

enum err frame_end(struct buffer *out, size_t start, size_t raw_len)
{
    CHECK(out->len >= FRAME_HEADER_BYTES && start <= out->len - FRAME_HEADER_BYTES);
    uint8_t *frame = out->data + start;
    size_t body_len = out->len - start - FRAME_HEADER_BYTES;
    CHECK_OP(raw_len, <=, body_len);
    if (!lengths_are_allowed(body_len - raw_len, raw_len)) {
        out->len = start;
        return ERR_TOO_BIG;
    }
    memcpy(frame + OFFSET_MAGIC, magic, sizeof(magic));
    put_be32(frame + OFFSET_MESSAGE_BYTES, (uint32_t)(body_len - raw_len));
    put_be32(frame + OFFSET_RAW_BYTES, (uint32_t)raw_len);
    put_be32(frame + OFFSET_ZERO, 0);
    put_be64(frame + OFFSET_CHECKSUM, checksum(frame, body_len));
    return ERR_OK;
}

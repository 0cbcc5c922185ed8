/* SPDX-License-Identifier: Apache-2.0
 *
 * A growable byte buffer with a maximum size, and helpers for big-endian numbers.
 *
 * A zeroed struct buffer is empty and has no maximum. Not thread safe.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/memory.h"
#include "common/base/scope.h"

struct buffer {
    uint8_t *data; /* owned, NULL while capacity is 0 */
    size_t len;
    size_t capacity;
    /* Maximum length, or 0 for none. An append beyond it appends nothing, and sets `err`. */
    size_t max;
    /* ERR_TOO_BIG if an append has exceeded the maximum since the buffer was cleared. Always ERR_OK without a maximum. */
    enum err err;
};

/* True if `len` more bytes stay within the maximum. */
bool buffer_has_room(const struct buffer *buffer, size_t len);

/* Frees the bytes. The buffer is then empty and keeps its maximum size. */
void buffer_done(struct buffer *buffer);

/* Keeps the memory, drops the content. */
void buffer_clear(struct buffer *buffer);

void buffer_append(struct buffer *buffer, const void *bytes, size_t len);
void buffer_append_u8(struct buffer *buffer, uint8_t value);
void buffer_append_be16(struct buffer *buffer, uint16_t value);
void buffer_append_be32(struct buffer *buffer, uint32_t value);
void buffer_append_be64(struct buffer *buffer, uint64_t value);

/* Appends formatted text. data is NUL-terminated afterwards, but len does not count the NUL. */
void buffer_printf(struct buffer *buffer, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Reserves `len` more bytes after buffer->len and returns their address. Returns NULL only if the
 * maximum would be exceeded. buffer->len is unchanged; the caller adds the number of bytes written. */
uint8_t *buffer_reserve(struct buffer *buffer, size_t len);

/* Like buffer_reserve, but returns false if there is no memory either. Only for file data in the mount, whose writer gets ENOMEM. */
bool buffer_try_reserve(struct buffer *buffer, size_t len) __attribute__((warn_unused_result));

/* Removes the first `len` (<= buffer->len) bytes. */
void buffer_consume(struct buffer *buffer, size_t len);

static inline void put_be16(uint8_t *to, uint16_t value)
{
    to[0] = (uint8_t)(value >> 8);
    to[1] = (uint8_t)value;
}

static inline void put_be32(uint8_t *to, uint32_t value)
{
    put_be16(to, (uint16_t)(value >> 16));
    put_be16(to + 2, (uint16_t)value);
}

static inline void put_be64(uint8_t *to, uint64_t value)
{
    put_be32(to, (uint32_t)(value >> 32));
    put_be32(to + 4, (uint32_t)value);
}

static inline uint16_t get_be16(const uint8_t *from)
{
    return (uint16_t)((uint16_t)(from[0] << 8) | from[1]);
}

static inline uint32_t get_be32(const uint8_t *from)
{
    return (uint32_t)get_be16(from) << 16 | get_be16(from + 2);
}

static inline uint64_t get_be64(const uint8_t *from)
{
    return (uint64_t)get_be32(from) << 32 | get_be32(from + 4);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A growable byte buffer, used to read from connections and to pack messages.
 *
 * Invariants:
 *   1. len <= capacity, and len <= max where there is a maximum.
 *   2. data is NULL exactly while capacity is 0.
 *   3. A failing call leaves data, len and max as they were.
 */
#include "common/base/buffer.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

/* Size of the first allocation. Most messages fit into it, so they need only one malloc. */
#define CAPACITY_MIN 256u

bool buffer_has_room(const struct buffer *buffer, size_t len)
{
    size_t max = buffer->max != 0 ? buffer->max : SIZE_MAX / 4;

    return buffer->len <= max && len <= max - buffer->len;
}

/* Doubles the capacity, so that n appends cost O(n). */
static size_t capacity_for(const struct buffer *buffer, size_t needed)
{
    size_t capacity = buffer->capacity != 0 ? buffer->capacity : CAPACITY_MIN;

    while (capacity < needed) {
        capacity *= 2; /* buffer_has_room keeps `needed` far below SIZE_MAX / 2 */
    }
    return capacity;
}

/* Makes the capacity at least `needed`. Returns false if there is no memory. */
static bool try_grow(struct buffer *buffer, size_t needed)
{
    CHECK(buffer->len <= buffer->capacity);
    if (needed <= buffer->capacity) {
        return true;
    }
    size_t capacity = capacity_for(buffer, needed);
    uint8_t *data = realloc(buffer->data, capacity);
    if (data == NULL) {
        return false;
    }
    buffer->data = data;
    buffer->capacity = capacity;
    return true;
}

static void grow(struct buffer *buffer, size_t needed)
{
    if (!try_grow(buffer, needed)) {
        memory_exhausted();
    }
}

void buffer_done(struct buffer *buffer)
{
    free(buffer->data);
    buffer->data = NULL;
    buffer->len = 0;
    buffer->capacity = 0;
    buffer->err = ERR_OK;
}

void buffer_clear(struct buffer *buffer)
{
    buffer->len = 0;
    buffer->err = ERR_OK;
}

void buffer_append(struct buffer *buffer, const void *bytes, size_t len)
{
    if (len == 0) {
        return; /* `bytes` can be NULL here, and memcpy does not allow NULL */
    }
    if (!buffer_has_room(buffer, len)) {
        buffer->err = ERR_TOO_BIG;
        return;
    }
    grow(buffer, buffer->len + len);
    memcpy(buffer->data + buffer->len, bytes, len);
    buffer->len += len;
}

void buffer_append_u8(struct buffer *buffer, uint8_t value)
{
    buffer_append(buffer, &value, sizeof(value));
}

void buffer_append_be16(struct buffer *buffer, uint16_t value)
{
    uint8_t bytes[sizeof(value)];

    put_be16(bytes, value);
    buffer_append(buffer, bytes, sizeof(bytes));
}

void buffer_append_be32(struct buffer *buffer, uint32_t value)
{
    uint8_t bytes[sizeof(value)];

    put_be32(bytes, value);
    buffer_append(buffer, bytes, sizeof(bytes));
}

void buffer_append_be64(struct buffer *buffer, uint64_t value)
{
    uint8_t bytes[sizeof(value)];

    put_be64(bytes, value);
    buffer_append(buffer, bytes, sizeof(bytes));
}

void buffer_printf(struct buffer *buffer, const char *format, ...)
{
    va_list arguments;

    va_start(arguments, format);
    int len = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    CHECK(len >= 0);
    if (!buffer_has_room(buffer, (size_t)len)) {
        buffer->err = ERR_TOO_BIG;
        return;
    }
    /* the NUL does not count against the maximum */
    grow(buffer, buffer->len + (size_t)len + 1);
    va_start(arguments, format);
    len = vsnprintf((char *)buffer->data + buffer->len, buffer->capacity - buffer->len, format,
                    arguments);
    va_end(arguments);
    CHECK(len >= 0 && (size_t)len < buffer->capacity - buffer->len);
    buffer->len += (size_t)len;
}

uint8_t *buffer_reserve(struct buffer *buffer, size_t len)
{
    /* Reserve at least one byte, so that an empty reservation does not return NULL. */
    size_t room = len != 0 ? len : 1;

    if (!buffer_has_room(buffer, len)) {
        buffer->err = ERR_TOO_BIG;
        return NULL;
    }
    grow(buffer, buffer->len + room);
    return buffer->data + buffer->len;
}

bool buffer_try_reserve(struct buffer *buffer, size_t len)
{
    return buffer_has_room(buffer, len) && try_grow(buffer, buffer->len + len);
}

void buffer_consume(struct buffer *buffer, size_t len)
{
    CHECK_OP(len, <=, buffer->len);
    if (len != 0 && len < buffer->len) {
        memmove(buffer->data, buffer->data + len, buffer->len - len);
    }
    buffer->len -= len;
}

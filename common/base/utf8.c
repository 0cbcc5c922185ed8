/* SPDX-License-Identifier: Apache-2.0
 *
 * See utf8.h. The forms are those of RFC 3629, section 3.
 */
#include "common/base/utf8.h"

#include <stdbool.h>
#include <string.h>

static const struct form {
    uint8_t mask; /* the bits of the first byte that tell the length */
    uint8_t lead;
    uint32_t point_min; /* a smaller one is overlong */
} forms[] = {{0x80, 0x00, 0}, {0xE0, 0xC0, 0x80}, {0xF0, 0xE0, 0x800}, {0xF8, 0xF0, 0x10000}};

static bool is_tail(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

size_t utf8_decode(const uint8_t *bytes, size_t len, uint32_t *out_point)
{
    size_t tail = 0;

    while (tail <= UTF8_TAIL_BYTES_MAX && (bytes[0] & forms[tail].mask) != forms[tail].lead) {
        tail++;
    }
    if (tail > UTF8_TAIL_BYTES_MAX || tail >= len) {
        return 0;
    }
    uint32_t point = bytes[0] & (uint8_t)~forms[tail].mask;
    for (size_t i = 1; i <= tail; i++) {
        if (!is_tail(bytes[i])) {
            return 0;
        }
        point = point << 6 | (bytes[i] & 0x3Fu);
    }
    bool is_surrogate = point >= 0xD800 && point <= 0xDFFF;
    if (point < forms[tail].point_min || point > 0x10FFFF || is_surrogate) {
        return 0;
    }
    *out_point = point;
    return 1 + tail;
}

size_t utf8_fit(const uint8_t *bytes, size_t len, size_t bytes_max)
{
    size_t end = bytes_max;

    if (len <= bytes_max) {
        return len;
    }
    while (end > 0 && bytes_max - end < UTF8_TAIL_BYTES_MAX && is_tail(bytes[end])) {
        end--;
    }
    return end;
}

size_t utf8_bom_bytes(const void *bytes, size_t len)
{
    size_t bom_bytes = strlen(UTF8_BOM);

    return len >= bom_bytes && memcmp(bytes, UTF8_BOM, bom_bytes) == 0 ? bom_bytes : 0;
}

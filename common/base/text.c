/* SPDX-License-Identifier: Apache-2.0
 *
 * Escapes and formats text for terminals and scripts.
 */
#include "common/base/text.h"

#include <inttypes.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "common/base/utf8.h"

/* True if the character changes the direction of the text after it (Bidi_Control in Unicode). */
static bool changes_direction(uint32_t point)
{
    return point == 0x061C || point == 0x200E || point == 0x200F ||
           (point >= 0x202A && point <= 0x202E) || (point >= 0x2066 && point <= 0x2069);
}

static bool needs_escape(uint32_t point)
{
    bool is_control = point < 0x20 || (point >= 0x7F && point < 0xA0);

    return is_control || point == '\\' || changes_direction(point);
}

void text_escape(struct buffer *out, const void *bytes, size_t len, bool blanks_too)
{
    const uint8_t *at = bytes;

    while (len > 0) {
        uint32_t point = 0;
        size_t step = utf8_decode(at, len, &point);
        if (step == 0 || needs_escape(point) || (blanks_too && point == ' ')) {
            buffer_printf(out, "\\x%02x", at[0]);
            step = 1;
        } else {
            buffer_append(out, at, step);
        }
        at += step;
        len -= step;
    }
}

#define NO_DIGIT 16u

static unsigned hex_digit(char letter)
{
    if (letter >= '0' && letter <= '9') {
        return (unsigned)(letter - '0');
    }
    letter |= 0x20;
    return letter >= 'a' && letter <= 'f' ? (unsigned)(letter - 'a') + 10u : NO_DIGIT;
}

/* Decodes the escape at `text` into *out. Returns its length, or 0 if it is invalid. */
static size_t escape_at(const char *text, size_t len, uint8_t *out)
{
    if (len >= 2 && (text[1] == '\\' || text[1] == 'n')) {
        *out = text[1] == 'n' ? '\n' : '\\';
        return 2;
    }
    if (len < 4 || text[1] != 'x' || hex_digit(text[2]) == NO_DIGIT ||
        hex_digit(text[3]) == NO_DIGIT) {
        return 0;
    }
    *out = (uint8_t)(hex_digit(text[2]) << 4 | hex_digit(text[3]));
    return 4;
}

enum err text_unescape(struct buffer *out, const char *text, size_t len)
{
    while (len > 0) {
        uint8_t byte = (uint8_t)text[0];
        size_t step = byte == '\\' ? escape_at(text, len, &byte) : 1;
        if (step == 0) {
            return ERR_INVALID;
        }
        buffer_append_u8(out, byte);
        text += step;
        len -= step;
    }
    return out->err;
}

void text_plain(char *out, size_t out_bytes, const void *bytes, size_t len)
{
    const uint8_t *from = bytes;

    len = len < out_bytes ? len : out_bytes - 1;
    for (size_t i = 0; i < len; i++) {
        bool is_plain = from[i] >= ' ' && from[i] <= '~' && from[i] != '"' && from[i] != '\\';
        out[i] = (char)(is_plain ? from[i] : '?');
    }
    out[len] = '\0';
}

struct short_text text_of_bytes(uint64_t bytes)
{
    static const char *const units[] = {"KiB", "MiB", "GiB", "TiB", "PiB", "EiB"};
    struct short_text out;
    double value = (double)bytes / 1024;
    size_t unit = 0;

    while (value >= 1024) {
        value /= 1024;
        unit++;
    }
    (void)snprintf(out.text, sizeof out.text, "%.*f %s", unit != 0 && value < 10 ? 1 : 0, value,
                   units[unit]);
    return out;
}

struct short_text text_of_ms(uint64_t ms)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{86400000, "days"}, {3600000, "h"}, {60000, "min"}, {1000, "s"}, {1, "ms"}};
    struct short_text out;
    size_t i = 0;

    while (units[i].ms != 1 && ms < 2 * units[i].ms) {
        i++;
    }
    (void)snprintf(out.text, sizeof out.text, "%" PRIu64 " %s",
                   ms / units[i].ms + (ms % units[i].ms * 2 >= units[i].ms), units[i].name);
    return out;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats names and paths safely for terminals and scripts.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"

/* Appends the bytes, and escapes invalid UTF-8, control characters and backslashes as \xNN. `blanks_too` also
 * escapes blanks, so that the text is one word. ERR_MEMORY. */
enum err text_escape(struct buffer *out, const void *bytes, size_t len, bool blanks_too);

/* Appends the text with \xNN, \n and \\ unescaped. ERR_INVALID: any other escape; the text before it has been
 * appended. ERR_MEMORY, ERR_TOO_BIG. */
enum err text_unescape(struct buffer *out, const char *text, size_t len);

/* Copies as much as fits into `out`, a string of out_bytes. All but printable ASCII becomes a question mark, and so do
 * quotation marks and backslashes: the result can stand in a log line or a label. */
void text_plain(char *out, size_t out_bytes, const void *bytes, size_t len);

struct short_text {
    char text[32];
};

/* Format a rounded value for people: "19 MiB", "1.5 GiB"; "40 ms", "12 s", "60 min". */
struct short_text text_of_bytes(uint64_t bytes);
struct short_text text_of_ms(uint64_t ms);

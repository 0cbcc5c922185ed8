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

/* Appends the bytes, and escapes invalid UTF-8, control characters and backslashes as \xNN. `blanks_too` also escapes
 * blanks, so that the text is one word. Can fail with ERR_MEMORY. */
enum err text_escape(struct buffer *out, const void *bytes, size_t len, bool blanks_too);

/* Appends the text, decoding the escapes \xNN, \n and \\. Any other escape fails with ERR_INVALID, after the text
 * before it has been appended. Can also fail with ERR_MEMORY or ERR_TOO_BIG. */
enum err text_unescape(struct buffer *out, const char *text, size_t len);

/* Copies as many bytes as fit into `out`, a string buffer of out_bytes. Replaces quotation marks, backslashes and all
 * bytes that are not printable ASCII with question marks. The result is safe in a log line or a metric label. */
void text_plain(char *out, size_t out_bytes, const void *bytes, size_t len);

struct short_text {
    char text[32];
};

/* Format a rounded value for people: "19 MiB", "1.5 GiB"; "40 ms", "12 s", "60 min". */
struct short_text text_of_bytes(uint64_t bytes);
struct short_text text_of_ms(uint64_t ms);

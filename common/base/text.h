/* SPDX-License-Identifier: Apache-2.0
 *
 * Formats names and paths safely for terminals and scripts.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"

/* Appends the bytes to `out`. Escapes invalid UTF-8, control characters, characters that change the direction of
 * text, and backslashes as \xNN. If `blanks_too` is set, blanks are escaped too, so that the text is one word. */
void text_escape(struct buffer *out, const void *bytes, size_t len, bool blanks_too);

/* Appends the text to `out`, and decodes the escapes \xNN, \n and \\. Fails with ERR_INVALID at any other escape. The
 * preceding text has then been appended already. Can also fail with ERR_TOO_BIG. */
enum err text_unescape(struct buffer *out, const char *text, size_t len);

/* Copies as many bytes as fit into `out`, a string buffer of out_bytes bytes. Writes a question mark instead of a
 * quotation mark, a backslash or a byte that is not printable ASCII. The result is safe in a log line or a metric
 * label. */
void text_plain(char *out, size_t out_bytes, const void *bytes, size_t len);

struct short_text {
    char text[32];
};

/* Format a rounded value for people: "19 MiB", "1.5 GiB"; "40 ms", "12 s", "60 min". */
struct short_text text_of_bytes(uint64_t bytes);
struct short_text text_of_ms(uint64_t ms);

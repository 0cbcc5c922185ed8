/* SPDX-License-Identifier: Apache-2.0
 *
 * UTF-8, whatever the locale. The C library's decoder depends on the locale, and static programs have none but "C". Any
 * thread may call these functions.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define UTF8_BOM            "\xEF\xBB\xBF" /* the byte order mark, which editors on Windows put first */
#define UTF8_TAIL_BYTES_MAX 3u             /* of one character, after its first byte */

/* The remedy for a file in UTF-16, for the end of a message. */
#define UTF8_CONVERT "convert it with 'iconv -f UTF-16 -t UTF-8'"

/* Decodes the first character of `len` > 0 bytes, and returns its length. Returns 0 if it is incomplete, overlong, a
 * surrogate or above U+10FFFF. */
size_t utf8_decode(const uint8_t *bytes, size_t len, uint32_t *out_point);

/* Returns how many of `len` bytes fit into `bytes_max`, if no character may be split. Of other data than UTF-8, up to
 * UTF8_TAIL_BYTES_MAX bytes more are cut off. Stored short names depend on this result. */
size_t utf8_fit(const uint8_t *bytes, size_t len, size_t bytes_max);

/* Returns the length of the byte order mark with which the bytes begin, or 0. */
size_t utf8_bom_bytes(const void *bytes, size_t len);

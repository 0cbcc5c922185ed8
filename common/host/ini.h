/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a configuration or key file, as saved by any editor: lines of KEY = VALUE and [SECTION].
 *
 * The parser accepts UTF-8, with or without a byte order mark, and all kinds of line ending. It accepts a
 * colon in place of the =, and ignores blanks around a key or value. A comment begins with # or ; at the beginning of a
 * line or after a blank. A value in single or double quotes is taken literally. Any thread may call these functions.
 */
#pragma once

#include <stdbool.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/limits.h"

#define INI_BYTES_MAX (1u * MIB) /* far more than anybody writes by hand */

struct ini {
    struct buffer bytes; /* UTF-8, NUL-terminated */
    char *rest;
    int line; /* the line read last; the first is 1 */
    /* NULL, or a NULL-terminated list of keys whose value is the rest of the line, with quotes and comments. The caller
     * can set it after ini_read. */
    const char *const *verbatim_keys;
    /* The caller can set this too. A value in quotes may then span lines, each of which ends with LF in the value. */
    bool allows_long_values;
};

struct ini_line {
    char *section;             /* NULL if the line holds a key and a value */
    const char *after_section; /* what follows the ], without leading blanks */
    char *key;
    char *value;
    bool is_quoted;
    bool has_triple_quotes;
    bool has_backticks; /* the value begins with one, and its line has another */
    int number;         /* of the first line */
};

/* Reads the whole file. With `is_secret`, refuses a file that group or others can access. Fails with ERR_CONFIG and
 * puts the reason into `error`. If a line is at fault, text->line is its number. Call ini_done in any case. */
enum err ini_read(const char *path, bool is_secret, struct ini *text, struct buffer *error);

/* The same for the content of a file, which it copies. Does no I/O. */
enum err ini_parse(const void *bytes, size_t len, struct ini *text, struct buffer *error);

/* Reads the next line, skipping blank lines and comments. The strings are valid until ini_done. Returns false at the end of
 * the file. Also returns false for a malformed line, and then sets out->number and writes the reason to `error`. The reason
 * never quotes the line, which may have a secret. */
bool ini_next(struct ini *text, struct ini_line *out, struct buffer *error);

void ini_done(struct ini *text);

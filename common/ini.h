/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses a configuration or key file, as saved by any editor: lines of KEY = VALUE and [SECTION].
 *
 * UTF-8 and UTF-16 with or without a byte order mark, and all line ends, mean the same. Blanks around a
 * key or value do not count. A comment begins with # or ; at the beginning of a line or after a blank. A value in
 * quotes, single or double, is taken literally. Thread: any.
 */
#pragma once

#include <stdbool.h>

#include "common/buffer.h"
#include "common/err.h"

struct ini {
    struct buffer bytes; /* UTF-8, NUL-terminated */
    char *rest;
    int line; /* the line read last; the first is 1 */
    char literal[512];
};

struct ini_line {
    char *section; /* NULL: the line holds a key and its value */
    char *key;
    char *value;
    /* The value as parsed by older releases, which knew neither quotes nor a trailing # comment; cut to 511 bytes. */
    const char *literal;
};

/* Reads the whole file. `is_secret`: refuses a file that group or others can access. ERR_CONFIG and a reason in
 * `error`, with text->line if a line is at fault. */
enum err ini_read(const char *path, bool is_secret, struct ini *text, struct buffer *error);

/* Reads the next line that is not blank or a comment; its strings are valid until the next call. False at the end,
 * or for a malformed line, with the reason in `error`. */
bool ini_next(struct ini *text, struct ini_line *out, struct buffer *error);

void ini_done(struct ini *text);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses the syntax of EnvironmentFile= in systemd.exec(5). Does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* The treatment of a backslash outside quotes, unless it is doubled or continues its line. */
enum env_backslashes {
    ENV_DROP_BACKSLASHES, /* as systemd does */
    ENV_KEEP_BACKSLASHES,
};

/* The pointers lead into the text. */
struct env_line {
    const char *name;
    const char *value; /* without its quotes, and without a NUL */
    size_t len;
    /* systemd knows no comment after a value. This is where the value would end if it did, or NULL. */
    const char *comment;
    bool is_comment_after_quote;
};

/* Takes the next line that has a value from the C string *rest, which it overwrites. Returns false at the end. */
bool env_file_next(char **rest, enum env_backslashes backslashes, struct env_line *out);

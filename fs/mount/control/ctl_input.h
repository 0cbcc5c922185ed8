/* SPDX-License-Identifier: Apache-2.0
 *
 * Cuts the writes to one open `.quorumfs/ctl` into lines. Does no I/O.
 *
 * Programs end a write wherever their buffer is full, so only a newline or the close ends a line:
 *
 *     write "delete /job348\ndelete /job34"    gives "delete /job348", and holds the rest
 *     write "9\n"                              gives "delete /job349"
 *
 * The exception is a short first write without any newline, as from `printf 'delete /job' >ctl`. It is a line at once,
 * because a shell would not see the error of the close.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/limits.h"

/* A write of this many bytes may be a full buffer. That of musl is the smallest. */
#define CTL_FULL_WRITE_BYTES 1024u

/* The longest line that can succeed has two paths or the most data, with four characters for each byte. */
#define CTL_LINE_BYTES_MAX (4u * (FILE_BYTES_MAX + 2u * PATH_BYTES_MAX))

/* Starts zeroed. */
struct ctl_input {
    struct buffer text; /* the held bytes, and then the last write */
    size_t held;        /* the number of those held bytes */
    size_t at;          /* offset of the next line */
    size_t end;         /* offset after the last whole line */
    bool has_written;
    enum err failure; /* of the last write */
    bool is_torn;     /* the next write continues a line whose beginning was dropped */
};

/* Takes a write; `len` is not 0. Fails with ERR_TOO_BIG. Also fails, and sets *out_reason, if the write
 * continues a line that was dropped. Call ctl_input_fail after any error. */
enum err ctl_input_add(struct ctl_input *input, const char *bytes, size_t len,
                       const char **out_reason);

/* Finds the next line that is not blank, without its byte order mark and its line end. The line is valid until the next
 * write. Returns false if no whole line is left. */
bool ctl_input_next(struct ctl_input *input, const char **out_text, size_t *out_len);

/* True if the beginning of a line is held. */
bool ctl_input_is_unfinished(const struct ctl_input *input);

/* Makes that beginning a whole line. */
void ctl_input_finish(struct ctl_input *input);

/* Drops all that is left of the last write, because the write has failed or its writer was killed. */
void ctl_input_fail(struct ctl_input *input, enum err err);

void ctl_input_done(struct ctl_input *input);

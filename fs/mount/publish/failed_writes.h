/* SPDX-License-Identifier: Apache-2.0
 *
 * Records which part of a file's new content the mount has refused to write (file too big, quota, no leader, ...). This
 * module does no I/O.
 *
 * A program might fail halfway through replacing a file's content. That must not destroy the old content on all hosts.
 * So the new content is not published while a part is missing. The program can write that part again, or truncate the
 * file so that the part is cut off.
 *
 * A zeroed struct refused means that nothing is missing.
 */
#pragma once

#include <stdint.h>

#include "common/base/err.h"

struct refused {
    enum err err; /* reason for the refusal, or ERR_OK if nothing is missing */
    uint64_t offset;
    /* Number of bytes missing at `offset`, or 0 if only a change of length was refused. */
    uint64_t bytes;
};

/* Records a refused write. If several writes are refused, the whole range from the first to the last refused byte is
 * treated as missing. */
void refused_write(struct refused *refused, uint64_t offset, uint64_t bytes, enum err err);

/* Records that a change of length was refused. The next change of the file clears the record, because a program might
 * carry on after such a failure. */
void refused_length(struct refused *refused, enum err err);

/* These functions record writes and truncations that the mount has accepted. */
void refused_note_write(struct refused *refused, uint64_t offset, uint64_t bytes);
void refused_note_truncate(struct refused *refused, uint64_t length);

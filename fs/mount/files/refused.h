/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers which part of a new content was refused (file too big, quota, no leader, ...). Pure.
 *
 * A program that replaces a file's content and cannot write all of it must not destroy the old content on all hosts.
 * So the new content is not published while a part is missing. The program can write that part again or truncate it
 * away.
 *
 * A zeroed struct refused means that nothing is missing.
 */
#pragma once

#include <stdint.h>

#include "common/err.h"

struct refused {
    enum err err; /* reason for the refusal; ERR_OK: nothing is missing */
    uint64_t offset;
    uint64_t bytes; /* missing from `offset` on; 0: only a length was refused */
};

/* Records a refused write. After several, everything from the first to the last refused byte counts as missing. */
void refused_write(struct refused *refused, uint64_t offset, uint64_t bytes, enum err err);

/* Records a refused change of length. Any later change clears it, because programs may carry on without it. */
void refused_length(struct refused *refused, enum err err);

/* These record accepted changes. */
void refused_note_write(struct refused *refused, uint64_t offset, uint64_t bytes);
void refused_note_truncate(struct refused *refused, uint64_t length);

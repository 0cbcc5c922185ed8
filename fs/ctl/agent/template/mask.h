/* SPDX-License-Identifier: Apache-2.0
 *
 * Replaces secrets by *** in a stream of text, wherever the stream is cut into pieces. Does no I/O.
 *
 * The secrets are the keys of a map. A short one is replaced only as a whole word, because "1" is a part of too much.
 */
#pragma once

#include "common/base/buffer.h"
#include "common/base/omap.h"

#define MASK_SHORT_BYTES_MAX 3u

/* One stream. Starts zeroed. */
struct mask {
    bool skips_short;   /* the caller may set this for a text that also has the agent's own words */
    struct buffer held; /* the end of the stream so far, which may be the beginning of a secret */
    size_t hidden;      /* so many of the next bytes belong to a secret that is replaced already */
    bool is_in_word;    /* the last byte before `held` is a letter or a digit */
};

/* Appends the next piece to `out`, as far as it can be judged. With `is_end`, that is all of it, and a new stream begins. */
void mask_add(struct mask *mask, const struct omap *secrets, const void *bytes, size_t len,
              bool is_end, struct buffer *out);

void mask_done(struct mask *mask);

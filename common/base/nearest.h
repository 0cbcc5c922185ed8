/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds the known name that a mistyped one was meant to be. Any thread.
 */
#pragma once

#include <stddef.h>

#define NEAREST_BYTES_MAX 64u /* longer names get no suggestion */

/* The caller sets `word` and zeroes the rest. */
struct nearest {
    const char *word;
    const char *name; /* the best one so far, or NULL */
    size_t distance;
};

/* Takes this name if it is near the word, and nearer than the earlier ones. It must outlive the struct. Letter case does not
 * count, nor does a hyphen in place of an underscore. */
void nearest_offer(struct nearest *nearest, const char *name);

struct nearest_text {
    char text[NEAREST_BYTES_MAX + 32];
};

/* Returns " (did you mean 'NAME'?)", or "" if no name was near. */
struct nearest_text nearest_hint(const struct nearest *nearest);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Random numbers for jitter, so that thousands of clients do not act at the same moment. Not for secrets.
 */
#pragma once

#include <stdint.h>
#include <sys/random.h>

/* Returns a number from 0 to limit - 1. `limit` must not be 0. */
static inline uint64_t jitter_below(uint64_t limit)
{
    uint64_t number = 0;

    /* getrandom can fail shortly after boot. There is no jitter then. */
    return getrandom(&number, sizeof number, GRND_NONBLOCK) == (ssize_t)sizeof number
               ? number % limit
               : 0;
}

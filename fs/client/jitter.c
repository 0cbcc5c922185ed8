/* SPDX-License-Identifier: Apache-2.0
 *
 * Random numbers from getrandom(2).
 */
#include "fs/client/jitter.h"

#include <sys/random.h>

uint64_t jitter_below(uint64_t limit)
{
    uint64_t number = 0;

    /* getrandom can fail shortly after boot. There is no jitter then. */
    return getrandom(&number, sizeof number, GRND_NONBLOCK) == (ssize_t)sizeof number
               ? number % limit
               : 0;
}

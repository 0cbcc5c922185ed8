/* SPDX-License-Identifier: Apache-2.0
 *
 * Random numbers for jitter, so that thousands of clients do not act at the same moment. Not for secrets.
 */
#pragma once

#include <stdint.h>

/* Returns a number from 0 to limit - 1. `limit` must not be 0. */
uint64_t jitter_below(uint64_t limit);

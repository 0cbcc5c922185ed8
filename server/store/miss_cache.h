/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the last keys that RocksDB did not have. One change often asks several times for the same missing name, and each
 * miss costs a search in every table. Only the loop uses the cache.
 *
 * Invariant: RocksDB can have a cached key only while the overlay has it too. So readers must search the overlay first, and
 * the cache must be cleared when rows leave the overlay.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MISS_CACHE_SLOTS   64u
#define MISS_KEY_BYTES_MAX 127u /* enough for the key of a usual name */

/* A zeroed struct is an empty cache. */
struct miss_cache {
    struct miss {
        uint8_t len; /* 0: the slot is empty */
        uint8_t key[MISS_KEY_BYTES_MAX];
    } slots[MISS_CACHE_SLOTS];
};

bool miss_cache_has(const struct miss_cache *cache, const void *key, size_t len);

/* Does nothing if the key is too long. */
void miss_cache_add(struct miss_cache *cache, const void *key, size_t len);

void miss_cache_clear(struct miss_cache *cache);

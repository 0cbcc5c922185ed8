/* SPDX-License-Identifier: Apache-2.0
 *
 * A direct-mapped table of keys. See miss_cache.h.
 */
#include "server/store/miss_cache.h"

#include <string.h>

/* Inline xxHash: keys are short, so a function call would cost as much as the hash itself. */
#define XXH_INLINE_ALL
#include <xxhash.h>

static size_t slot_of(const void *key, size_t len)
{
    return XXH3_64bits(key, len) % MISS_CACHE_SLOTS;
}

bool miss_cache_has(const struct miss_cache *cache, const void *key, size_t len)
{
    const struct miss *miss = &cache->slots[slot_of(key, len)];

    return len != 0 && miss->len == len && memcmp(miss->key, key, len) == 0;
}

void miss_cache_add(struct miss_cache *cache, const void *key, size_t len)
{
    if (len == 0 || len > MISS_KEY_BYTES_MAX) {
        return;
    }
    struct miss *miss = &cache->slots[slot_of(key, len)];
    miss->len = (uint8_t)len;
    memcpy(miss->key, key, len);
}

void miss_cache_clear(struct miss_cache *cache)
{
    memset(cache, 0, sizeof *cache);
}

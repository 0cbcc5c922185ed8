/* SPDX-License-Identifier: Apache-2.0
 *
 * A cache of recently read rows. A lookup in RocksDB takes ten times as long as a lookup here, or more in a large tree.
 * The cache grows on demand up to a limit; then new rows evict old ones. Only the loop uses it.
 *
 * Invariant: a cached row can be out of date only while the overlay has a newer version. So readers must search the
 * overlay first. Before a row leaves the overlay, its cached copy must be updated or dropped.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

/* Maximum size of a cached row (key plus value). A node's row fits even with inline file data
 * (DATA_INLINE_BYTES_MAX). */
#define ROW_CACHE_ROW_BYTES 1276u

/* The cache is a hash table of pages (extendible hashing). It grows by splitting one full page in two, so no call has
 * to rehash the whole cache. */
struct row_cache {
    /* Owned. Address space is reserved for all pages, but only the used pages take memory. */
    uint8_t *pages;
    size_t pages_used; /* at least one */
    size_t pages_max;
    uint32_t *directory; /* maps the lowest `depth` bits of a hash to a page */
    size_t directory_len_max;
    unsigned depth;
};

/* Creates a cache that can grow to bytes_max. Values below 1 MiB count as 1 MiB. The cache is made smaller if there is
 * not enough address space. */
void row_cache_init(struct row_cache *cache, size_t bytes_max);

/* Frees the cache. Accepts a zeroed struct. */
void row_cache_done(struct row_cache *cache);

/* The value, which is valid until the next call with this cache; NULL if the key is not cached. */
const uint8_t *row_cache_get(struct row_cache *cache, const void *key, size_t key_len,
                             size_t *out_len);

/* Caches the row, replacing any row with the same key. If the row is too long to be cached, the old row is still
 * removed. */
void row_cache_put(struct row_cache *cache, const void *key, size_t key_len, const void *value,
                   size_t value_len);

/* As row_cache_put, but only if the key is cached. */
void row_cache_update(struct row_cache *cache, const void *key, size_t key_len, const void *value,
                      size_t value_len);

void row_cache_forget(struct row_cache *cache, const void *key, size_t key_len);

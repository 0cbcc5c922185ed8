/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the live keys of small ranges. A scan of RocksDB seeks in each of its tables and steps over tombstones, so its
 * cost grows with the age of the store, even if it finds nothing.
 *
 * For example, a lock's directory has five names, and has had 30,000. The first listing steps over the tombstones of
 * those that reached RocksDB, and leaves its five keys here. Each write then updates that list, and the next listings
 * read their rows by key.
 *
 * A group is the keys that begin with the prefix of a scan, so groups can overlap. Only the loop uses the cache.
 *
 * Invariant: the list of a group has exactly the group's live keys from the list's start on.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"

/* A write looks for a group with each length of prefix that its kind of row has had. This length covers the lock sets and
 * their owners, and leaves out the prefixes that end in a name. */
#define KEY_PREFIX_BYTES_MAX 19u
/* A list has room for about one page of a listing. A write searches it from the start. */
#define KEY_LIST_BYTES_MAX  (16u * KIB)
#define KEY_CACHE_BYTES_MAX (4u * MIB) /* with the bookkeeping; the oldest lists make room */

/* Keys in ascending order. The first is the start of the list, which need not be the key of a row. */
struct key_list {
    size_t len;
    bool is_too_long;
    uint8_t bytes[KEY_LIST_BYTES_MAX]; /* for each key: be16(length), and the key */
};

struct key_list_item {
    const uint8_t *key;
    size_t len;
};

/* Empties the list, and sets its start. */
void key_list_begin(struct key_list *list, const void *start, size_t len);

/* Appends a key, or sets is_too_long. */
void key_list_append(struct key_list *list, const void *key, size_t len);

/* Gets the next key after the start. *at must be 0 at first. Returns false at the end. */
bool key_list_next(const struct key_list *list, size_t *at, struct key_list_item *out);

/* A zeroed struct is an empty cache. */
struct key_cache {
    struct key_group *groups; /* a hash table, oldest first */
    size_t bytes;
    uint32_t lengths[UINT8_MAX +
                     1]; /* by a key's first byte: bit N is set if a prefix has had N bytes */
};

void key_cache_done(struct key_cache *cache);

/* Keeps a copy of a list that has all live keys from its start to the end of its group, until it outgrows `bytes_max`. Does
 * nothing if the list or the prefix is too long, or if the prefix is empty. */
void key_cache_add(struct key_cache *cache, const struct key_list *list, size_t prefix_len,
                   size_t bytes_max);

/* Sets *out to the live keys from `from` to the end of its group. Returns false if they are not known. */
bool key_cache_get(const struct key_cache *cache, const void *from, size_t len, size_t prefix_len,
                   struct key_list *out);

/* Call for each row that is written or removed. */
void key_cache_update(struct key_cache *cache, const void *key, size_t len, bool is_live);

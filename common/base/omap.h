/* SPDX-License-Identifier: Apache-2.0
 *
 * An ordered map from byte strings to byte strings, in memory (red-black tree of libbsd's
 * sys/tree.h). Order is memcmp order, and a prefix sorts first. Not thread safe, but concurrent readers are fine
 * while nobody writes.
 */
#pragma once

#include <endian.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/memory.h"

struct omap;

/* One entry of the map. It stays valid until it is overwritten or removed, or until the map is freed. */
struct omap_entry {
    const uint8_t *key;
    size_t key_len;
    const uint8_t *value; /* NULL if `deleted` is set */
    size_t value_len;
    /* True for a tombstone. A caller that merges the map with older data treats the key as deleted. */
    bool deleted;
};

/* Reads eight bytes of a key as a number that sorts like the bytes. */
static inline uint64_t omap_word(const uint8_t *bytes)
{
    uint64_t word;

    memcpy(&word, bytes, sizeof(word));
    return be64toh(word);
}

/* Compares two keys in the map's order, and returns a result like memcmp. Callers use this to merge the map with other
 * data. The function compares 8 bytes at a time. That is faster than a call of memcmp, because most keys differ
 * early. */
static inline int omap_compare(const void *a, size_t a_len, const void *b, size_t b_len)
{
    const uint8_t *left = a;
    const uint8_t *right = b;
    size_t len = a_len < b_len ? a_len : b_len;
    int order = 0;

    for (; len >= 8; len -= 8, left += 8, right += 8) {
        uint64_t left_word = omap_word(left);
        uint64_t right_word = omap_word(right);
        if (left_word != right_word) {
            return left_word < right_word ? -1 : 1;
        }
    }
    order = len != 0 ? memcmp(left, right, len) : 0;
    if (order != 0) {
        return order;
    }
    return a_len < b_len ? -1 : a_len > b_len;
}

struct omap *omap_new(void);
void omap_free(struct omap *map);

/* For a variable with a map that omap_free releases. */
#define AUTO_OMAP __attribute__((cleanup(omap_free_variable)))

static inline void omap_free_variable(struct omap *const *map)
{
    omap_free(*map);
}

/* Copies the key and the value. A NULL value stores a tombstone. */
void omap_put(struct omap *map, const void *key, size_t key_len, const void *value,
              size_t value_len);

/* Moves all entries of `from` into the map, including tombstones. A moved entry replaces an existing entry with the
 * same key. Nothing is copied, and nothing can fail. */
void omap_take(struct omap *map, struct omap *from);

/* Removes an entry without leaving a tombstone. A missing entry is ignored. */
void omap_remove(struct omap *map, const void *key, size_t key_len);

/* The entry of this key, or NULL. */
const struct omap_entry *omap_get(const struct omap *map, const void *key, size_t key_len);

/* Returns the first entry whose key is at least `key`, or NULL. If key_len is 0, returns the first entry of the map. */
const struct omap_entry *omap_seek(const struct omap *map, const void *key, size_t key_len);

/* The entry after `entry`, or NULL. */
const struct omap_entry *omap_next(const struct omap *map, const struct omap_entry *entry);

size_t omap_count(const struct omap *map);

/* Returns the memory size of the entries. Callers use it to enforce limits. */
size_t omap_bytes(const struct omap *map);

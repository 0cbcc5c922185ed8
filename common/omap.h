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

#include "common/err.h"

struct omap;

/* One entry; valid until it is overwritten, removed or the map is freed. */
struct omap_entry {
    const uint8_t *key;
    size_t key_len;
    const uint8_t *value; /* NULL if `deleted` is set */
    size_t value_len;
    bool
        deleted; /* a tombstone: marks the key as deleted for a caller that merges the map with older data */
};

/* Reads eight bytes of a key as a number that sorts like the bytes. */
static inline uint64_t omap_word(const uint8_t *bytes)
{
    uint64_t word;

    memcpy(&word, bytes, sizeof(word));
    return be64toh(word);
}

/* Compares two keys in the order of the map, for callers that merge it with other data. The result is like that of
 * memcmp. Compares 8 bytes at a time, which is faster than calling memcmp because most keys differ early. */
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

struct omap *omap_new(void); /* returns NULL if there is no memory */
void omap_free(struct omap *map);

/* Copies the key and the value. A NULL value stores a tombstone. On ERR_MEMORY nothing is changed. */
enum err omap_put(struct omap *map, const void *key, size_t key_len, const void *value,
                  size_t value_len);

/* Moves all entries of `from` into the map, tombstones too; they replace entries with the same keys. Nothing is
 * copied, and nothing can fail. */
void omap_take(struct omap *map, struct omap *from);

/* Removes an entry without leaving a tombstone. A missing entry is ignored. */
void omap_remove(struct omap *map, const void *key, size_t key_len);

/* The entry of this key, or NULL. */
const struct omap_entry *omap_get(const struct omap *map, const void *key, size_t key_len);

/* The first entry with a key >= key (key_len 0: the very first), or NULL. */
const struct omap_entry *omap_seek(const struct omap *map, const void *key, size_t key_len);

/* The entry after `entry`, or NULL. */
const struct omap_entry *omap_next(const struct omap *map, const struct omap_entry *entry);

size_t omap_count(const struct omap *map);

/* The memory that the entries take, for limits. */
size_t omap_bytes(const struct omap *map);

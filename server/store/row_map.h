/* SPDX-License-Identifier: Apache-2.0
 *
 * One map of the overlay: rows in a hash table. Most rows are never scanned before they reach RocksDB, so a row is put
 * in order only when a scan needs it. Rows are never removed; a removal is a tombstone. The kind of a row is the first
 * byte of its key.
 *
 * One thread owns a map. While that thread neither puts nor takes rows, others may call the functions that take a const
 * map.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/base/limits.h"
#include "common/base/omap.h"

/* A value of at least this size is large. RocksDB keeps large values in blob files. */
#define LARGE_VALUE_BYTES (4u * KIB)

struct row_map;

struct row_map *row_map_new(void);

/* `map` may be NULL. */
void row_map_free(struct row_map *map);

/* Copies the key and the value. A NULL value stores a tombstone. */
void row_map_put(struct row_map *map, const void *key, size_t key_len, const void *value,
                 size_t value_len);

/* Hides the tombstone with this key from scans and from row_map_sorted, until the row is written again. */
void row_map_hide(struct row_map *map, const void *key, size_t key_len);

/* Moves all entries of `rows` into the map, and copies no large value. */
void row_map_take(struct row_map *map, struct omap *rows);

/* Returns the row with this key, which may be a tombstone, or NULL. A row lives as long as the map. Its value is valid
 * until the row is written again. */
const struct omap_entry *row_map_get(const struct row_map *map, const void *key, size_t key_len);

/* Starts a scan: returns the first row whose key is at least `key`, or NULL. Until the next write, this function and
 * row_map_next find all rows up to the kind last_kind. They may skip rows of later kinds. */
struct omap_entry *row_map_seek(struct row_map *map, const void *key, size_t key_len,
                                uint8_t last_kind);
struct omap_entry *row_map_next(struct omap_entry *entry);

size_t row_map_count(const struct row_map *map);

/* Returns a row by its number, which is below row_map_count. The numbers say nothing about the order of the keys. */
const struct omap_entry *row_map_at(const struct row_map *map, size_t number);

/* Returns the rows that are not hidden, in the order of their keys, as an array that the caller frees. */
const struct omap_entry **row_map_sorted(const struct row_map *map, size_t *out_count);

/* Return the memory of the whole map, and of its large values, which is 0 if it has none. */
size_t row_map_bytes(const struct row_map *map);
size_t row_map_large_bytes(const struct row_map *map);

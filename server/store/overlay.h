/* SPDX-License-Identifier: Apache-2.0
 *
 * Applying a log entry changes rows. The overlay holds the changed rows until they are in RocksDB. One active map takes
 * the writes. Up to two frozen maps wait to be written to RocksDB. Only the loop changes the overlay. The store thread
 * may read a frozen map at the same time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "common/base/err.h"
#include "common/base/limits.h"
#include "server/store/row_map.h"

/* The active map counts as full at this size. So the active map and one frozen map together fit into
 * OVERLAY_BYTES_MAX. */
#define OVERLAY_HALF_BYTES (OVERLAY_BYTES_MAX / 2)

/* At most two maps are frozen: one that is being written to RocksDB, and one for a checkpoint. A checkpoint freezes the
 * active map at once, because it must not include later entries. */
#define OVERLAY_FROZEN_MAX 2u

struct overlay {
    struct row_map *active; /* owned */
    /* The frozen maps, oldest first; owned. Unused slots are NULL. A map is immutable until overlay_take_frozen. */
    struct row_map *frozen[OVERLAY_FROZEN_MAX];
};

/* A position in the merged maps. If a key is in several maps, the newest wins. */
struct overlay_cursor {
    struct omap_entry *place[1 + OVERLAY_FROZEN_MAX]; /* the newest map first */
};

void overlay_init(struct overlay *overlay);

/* Frees all maps. Accepts a zeroed struct. */
void overlay_done(struct overlay *overlay);

/* Returns the newest row with this key, which may be a tombstone, or NULL if the overlay does not have the key. */
const struct omap_entry *overlay_get(const struct overlay *overlay, const void *key,
                                     size_t key_len);

/* Like overlay_get, but without the active map. */
const struct omap_entry *overlay_get_frozen(const struct overlay *overlay, const void *key,
                                            size_t key_len);

/* Freezes the active map and starts a new one. There must be a free slot for a frozen map. */
void overlay_freeze(struct overlay *overlay);

/* Removes the oldest frozen map and returns it. The map's rows must already be in RocksDB. The caller frees the map. */
struct row_map *overlay_take_frozen(struct overlay *overlay);

bool overlay_is_empty(const struct overlay *overlay);

/* The memory of all maps: keys, values and bookkeeping. */
size_t overlay_bytes(const struct overlay *overlay);

/* Seeks to the first key >= `key`. The cursor is valid until the next write. It may skip keys whose first byte is above
 * last_kind. */
void overlay_seek(struct overlay *overlay, const void *key, size_t key_len, uint8_t last_kind,
                  struct overlay_cursor *out);

/* Compares the keys of two entries like omap_compare. NULL stands for the end, and sorts after all keys. */
int overlay_compare(const struct omap_entry *a, const struct omap_entry *b);

/* Returns the row at the cursor, which may be a tombstone, or NULL at the end. */
const struct omap_entry *overlay_cursor_get(const struct overlay_cursor *cursor);

void overlay_cursor_next(struct overlay_cursor *cursor);

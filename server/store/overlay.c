/* SPDX-License-Identifier: Apache-2.0
 *
 * The in-memory maps in front of RocksDB. They receive the rows that log entries write, and a read searches them first.
 * Frozen maps go to the store thread, oldest first.
 *
 * Invariants:
 *   1. For the same key, a newer map has a newer value than an older map, and any map has a newer value than RocksDB.
 *      So a reader uses the first value that it finds.
 *   2. The rows of a frozen map do not change, so that two threads may read them.
 */
#include "server/store/overlay.h"

#include "common/base/check.h"

#define MAPS (1u + OVERLAY_FROZEN_MAX)

/* Returns map i, counted from the newest; NULL if that slot is empty. */
static struct row_map *map_at(const struct overlay *overlay, size_t i)
{
    return i == 0 ? overlay->active : overlay->frozen[OVERLAY_FROZEN_MAX - i];
}

void overlay_init(struct overlay *overlay)
{
    *overlay = (struct overlay){.active = row_map_new()};
}

void overlay_done(struct overlay *overlay)
{
    row_map_free(overlay->active);
    for (size_t i = 0; i < OVERLAY_FROZEN_MAX; i++) {
        row_map_free(overlay->frozen[i]);
    }
}

/* Searches the maps from map `first` on. */
static const struct omap_entry *get_from(const struct overlay *overlay, size_t first,
                                         const void *key, size_t key_len)
{
    const struct omap_entry *entry = NULL;

    for (size_t i = first; i < MAPS && entry == NULL; i++) {
        const struct row_map *map = map_at(overlay, i);
        entry = map != NULL ? row_map_get(map, key, key_len) : NULL;
    }
    return entry;
}

const struct omap_entry *overlay_get(const struct overlay *overlay, const void *key, size_t key_len)
{
    return get_from(overlay, 0, key, key_len);
}

const struct omap_entry *overlay_get_frozen(const struct overlay *overlay, const void *key,
                                            size_t key_len)
{
    return get_from(overlay, 1, key, key_len);
}

void overlay_freeze(struct overlay *overlay)
{
    size_t i = 0;

    while (i < OVERLAY_FROZEN_MAX && overlay->frozen[i] != NULL) {
        i++;
    }
    CHECK_OP(i, <, OVERLAY_FROZEN_MAX);
    overlay->frozen[i] = overlay->active;
    overlay->active = row_map_new();
}

struct row_map *overlay_take_frozen(struct overlay *overlay)
{
    struct row_map *frozen = overlay->frozen[0];

    for (size_t i = 1; i < OVERLAY_FROZEN_MAX; i++) {
        overlay->frozen[i - 1] = overlay->frozen[i];
    }
    overlay->frozen[OVERLAY_FROZEN_MAX - 1] = NULL;
    return frozen;
}

bool overlay_is_empty(const struct overlay *overlay)
{
    return overlay->frozen[0] == NULL && row_map_count(overlay->active) == 0;
}

size_t overlay_bytes(const struct overlay *overlay)
{
    size_t bytes = 0;

    for (size_t i = 0; i < MAPS; i++) {
        const struct row_map *map = map_at(overlay, i);
        bytes += map != NULL ? row_map_bytes(map) : 0;
    }
    return bytes;
}

void overlay_seek(struct overlay *overlay, const void *key, size_t key_len, uint8_t last_kind,
                  struct overlay_cursor *out)
{
    for (size_t i = 0; i < MAPS; i++) {
        struct row_map *map = map_at(overlay, i);
        out->place[i] = map != NULL ? row_map_seek(map, key, key_len, last_kind) : NULL;
    }
}

int overlay_compare(const struct omap_entry *a, const struct omap_entry *b)
{
    if (a == NULL || b == NULL) {
        return (a == NULL) - (b == NULL);
    }
    return omap_compare(a->key, a->key_len, b->key, b->key_len);
}

const struct omap_entry *overlay_cursor_get(const struct overlay_cursor *cursor)
{
    const struct omap_entry *first = cursor->place[0];

    for (size_t i = 1; i < MAPS; i++) {
        first = overlay_compare(cursor->place[i], first) < 0 ? cursor->place[i] : first;
    }
    return first;
}

void overlay_cursor_next(struct overlay_cursor *cursor)
{
    /* `first` stays valid while the positions advance, because the maps do not change. */
    const struct omap_entry *first = overlay_cursor_get(cursor);

    for (size_t i = 0; i < MAPS && first != NULL; i++) {
        if (cursor->place[i] != NULL && overlay_compare(cursor->place[i], first) == 0) {
            cursor->place[i] = row_map_next(cursor->place[i]);
        }
    }
}

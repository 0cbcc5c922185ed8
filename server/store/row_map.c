/* SPDX-License-Identifier: Apache-2.0
 *
 * A hash table of rows that orders them on demand.
 *
 * Rows and small values are cut from chunks, which are freed only with the map. A row never moves. Large values are in
 * an omap, which frees a value when it is replaced, and can take over the values of another omap.
 *
 * Invariants:
 *   1. Each row has one slot, and at least half of the slots are empty.
 *   2. An unordered row is in the list of its kind. Any other row is in the tree, unless it is hidden.
 *   3. `large` has a key if and only if the row with this key has a large value. The row points to the value there.
 */
#include "server/store/row_map.h"

#include <bsd/sys/tree.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* Inline xxHash: keys are short, so a function call would cost as much as the hash itself. */
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/scope.h"

#define CHUNK_BYTES (64u * KIB)
#define SLOTS_MIN   256u
#define KINDS       256u
/* A kind has at most this many unordered rows, so that the first scan holds up the loop for milliseconds only. */
#define UNORDERED_MAX 16384u

struct row {
    struct omap_entry entry; /* must be first: row_map_next casts an entry to its row */
    union {
        RB_ENTRY(row) links;
        struct row *next_unordered;
    };
    uint8_t *room; /* the place for a small value */
    uint32_t room_bytes;
    bool is_unordered;
    bool is_hidden;
    uint8_t key[];
};

struct slot {
    uint32_t hash;
    uint32_t number; /* the number of the row plus 1; 0: the slot is empty */
};

struct chunk {
    struct chunk *next;
    _Alignas(struct row) uint8_t bytes[];
};

struct unordered {
    struct row *first;
    size_t count;
};

RB_HEAD(row_tree, row);

struct row_map {
    uint64_t seed;      /* clients choose keys, and must not be able to choose their slots */
    struct slot *slots; /* owned; linear probing */
    size_t slot_count;  /* a power of two */
    struct row **rows;  /* owned; by number, with room for slot_count / 2 */
    size_t count;
    struct chunk *chunks; /* owned; the first one is being filled */
    uint8_t *free;        /* the rest of that chunk */
    size_t free_bytes;
    size_t chunk_bytes; /* of all chunks */
    struct omap *large; /* owned */
    struct row_tree tree;
    struct unordered unordered[KINDS];
};

static inline int compare_rows(const struct row *a, const struct row *b)
{
    return omap_compare(a->key, a->entry.key_len, b->key, b->entry.key_len);
}

RB_GENERATE_INTERNAL(row_tree, row, links, compare_rows, __attribute__((unused)) static)

static uint8_t kind_of(const void *key, size_t key_len)
{
    return key_len != 0 ? *(const uint8_t *)key : 0;
}

static bool is_large(size_t value_len)
{
    return value_len >= LARGE_VALUE_BYTES;
}

/* ---- memory ---- */

static void *cut(struct row_map *map, size_t bytes)
{
    bytes = roundup(bytes, _Alignof(struct row));
    if (bytes > map->free_bytes) {
        size_t room = MAX(bytes, CHUNK_BYTES - sizeof(struct chunk));
        struct chunk *chunk = xmalloc(sizeof(*chunk) + room);
        chunk->next = map->chunks;
        map->chunks = chunk;
        map->chunk_bytes += room;
        map->free = chunk->bytes;
        map->free_bytes = room;
    }
    map->free += bytes;
    map->free_bytes -= bytes;
    return map->free - bytes;
}

/* Doubles the slots. */
static void grow(struct row_map *map)
{
    size_t count = MAX(2 * map->slot_count, SLOTS_MIN);
    struct slot *slots = xcalloc(count, sizeof(*slots));

    for (size_t i = 0; i < map->slot_count; i++) {
        if (map->slots[i].number == 0) {
            continue;
        }
        size_t to = map->slots[i].hash & (count - 1);
        while (slots[to].number != 0) {
            to = (to + 1) & (count - 1);
        }
        slots[to] = map->slots[i];
    }
    free(map->slots);
    map->slots = slots;
    map->slot_count = count;
    map->rows = xreallocarray(map->rows, count / 2, sizeof(struct row *));
}

struct row_map *row_map_new(void)
{
    struct row_map *map = xcalloc(1, sizeof(*map));

    map->seed = clock_monotonic_ns();
    map->large = omap_new();
    grow(map);
    return map;
}

void row_map_free(struct row_map *map)
{
    if (map == NULL) {
        return;
    }
    while (map->chunks != NULL) {
        struct chunk *chunk = map->chunks;
        map->chunks = chunk->next;
        free(chunk);
    }
    omap_free(map->large);
    free(map->rows);
    free(map->slots);
    free(map);
}

/* ---- single rows ---- */

static uint32_t hash_of(const struct row_map *map, const void *key, size_t key_len)
{
    return (uint32_t)XXH3_64bits_withSeed(key, key_len, map->seed);
}

/* Returns the slot of the key, or the empty slot where it belongs. */
static struct slot *find_slot(const struct row_map *map, uint32_t hash, const void *key,
                              size_t key_len)
{
    for (size_t i = hash;; i++) { /* ends by invariant 1 */
        struct slot *slot = &map->slots[i & (map->slot_count - 1)];
        if (slot->number == 0) {
            return slot;
        }
        if (slot->hash == hash) {
            const struct row *row = map->rows[slot->number - 1];
            if (omap_compare(row->key, row->entry.key_len, key, key_len) == 0) {
                return slot;
            }
        }
    }
}

static void show(struct row_map *map, struct row *row)
{
    if (row->is_hidden && !row->is_unordered) {
        (void)RB_INSERT(row_tree, &map->tree, row);
    }
    row->is_hidden = false;
}

/* Returns the row with this key, which is then not hidden. If there is none, adds one with room for a value of room_bytes. */
static struct row *find_or_add(struct row_map *map, const void *key, size_t key_len,
                               size_t room_bytes)
{
    uint32_t hash = hash_of(map, key, key_len);

    if (map->count == map->slot_count / 2) {
        grow(map);
    }
    struct slot *slot = find_slot(map, hash, key, key_len);
    if (slot->number != 0) {
        show(map, map->rows[slot->number - 1]);
        return map->rows[slot->number - 1];
    }
    struct row *row = cut(map, sizeof(*row) + key_len + room_bytes);
    *row = (struct row){.entry = {.key = row->key, .key_len = key_len},
                        .room = row->key + key_len,
                        .room_bytes = (uint32_t)room_bytes};
    memcpy(row->key, key, key_len);
    map->rows[map->count++] = row;
    *slot = (struct slot){.hash = hash, .number = (uint32_t)map->count};

    struct unordered *unordered = &map->unordered[kind_of(key, key_len)];
    if (unordered->count == UNORDERED_MAX) {
        (void)RB_INSERT(row_tree, &map->tree, row);
    } else {
        row->is_unordered = true;
        row->next_unordered = unordered->first;
        unordered->first = row;
        unordered->count++;
    }
    return row;
}

static void point_to(struct row *row, const uint8_t *value, size_t value_len)
{
    row->entry.value = value;
    row->entry.value_len = value_len;
    row->entry.deleted = value == NULL;
}

/* Makes the row with this key point to a large value. The caller must put that entry into map->large. */
static void put_large(struct row_map *map, const struct omap_entry *entry)
{
    struct row *row = find_or_add(map, entry->key, entry->key_len, /* room_bytes */ 0);

    point_to(row, entry->value, entry->value_len);
}

static void put_small(struct row_map *map, const void *key, size_t key_len, const void *value,
                      size_t value_len)
{
    struct row *row = find_or_add(map, key, key_len, value_len);

    if (value_len > row->room_bytes) {
        /* The old room is lost, so a value that keeps growing must not move each time. */
        row->room_bytes = (uint32_t)MAX(value_len, MIN(2 * row->room_bytes, LARGE_VALUE_BYTES));
        row->room = cut(map, row->room_bytes);
    }
    if (value_len != 0) {
        memmove(row->room, value, value_len);
    }
    if (is_large(row->entry.value_len)) {
        omap_remove(map->large, key, key_len);
    }
    point_to(row, value != NULL ? row->room : NULL, value_len);
}

void row_map_put(struct row_map *map, const void *key, size_t key_len, const void *value,
                 size_t value_len)
{
    if (!is_large(value_len)) {
        put_small(map, key, key_len, value, value_len);
        return;
    }
    omap_put(map->large, key, key_len, value, value_len);
    put_large(map, omap_get(map->large, key, key_len));
}

void row_map_hide(struct row_map *map, const void *key, size_t key_len)
{
    const struct slot *slot = find_slot(map, hash_of(map, key, key_len), key, key_len);

    CHECK(slot->number != 0);
    struct row *row = map->rows[slot->number - 1];
    CHECK(row->entry.deleted && !row->is_hidden);
    if (!row->is_unordered) {
        (void)RB_REMOVE(row_tree, &map->tree, row);
    }
    row->is_hidden = true;
}

void row_map_take(struct row_map *map, struct omap *rows)
{
    const struct omap_entry *next = NULL;

    for (const struct omap_entry *entry = omap_seek(rows, NULL, 0); entry != NULL; entry = next) {
        bool stays = is_large(entry->value_len);
        if (stays) {
            put_large(map, entry);
        } else {
            put_small(map, entry->key, entry->key_len, entry->value, entry->value_len);
        }
        next = omap_next(rows, entry);
        if (!stays) {
            omap_remove(rows, entry->key, entry->key_len);
        }
    }
    if (omap_count(rows) != 0) {
        omap_take(map->large, rows);
    }
}

const struct omap_entry *row_map_get(const struct row_map *map, const void *key, size_t key_len)
{
    const struct slot *slot = find_slot(map, hash_of(map, key, key_len), key, key_len);

    return slot->number != 0 ? &map->rows[slot->number - 1]->entry : NULL;
}

/* ---- scans ---- */

static void order(struct row_map *map, struct unordered *unordered)
{
    for (; unordered->count != 0; unordered->count--) {
        struct row *row = unordered->first;
        unordered->first = row->next_unordered;
        row->is_unordered = false;
        if (!row->is_hidden) {
            (void)RB_INSERT(row_tree, &map->tree, row);
        }
    }
}

struct omap_entry *row_map_seek(struct row_map *map, const void *key, size_t key_len,
                                uint8_t last_kind)
{
    struct row *found = NULL;

    for (size_t kind = kind_of(key, key_len); kind <= last_kind; kind++) {
        order(map, &map->unordered[kind]);
    }
    for (struct row *row = RB_ROOT(&map->tree); row != NULL;) {
        if (omap_compare(key, key_len, row->key, row->entry.key_len) <= 0) {
            found = row;
            row = RB_LEFT(row, links);
        } else {
            row = RB_RIGHT(row, links);
        }
    }
    return found != NULL ? &found->entry : NULL;
}

struct omap_entry *row_map_next(struct omap_entry *entry)
{
    struct row *next = RB_NEXT(row_tree, NULL, (struct row *)(void *)entry);

    return next != NULL ? &next->entry : NULL;
}

/* ---- all rows ---- */

size_t row_map_count(const struct row_map *map)
{
    return map->count;
}

const struct omap_entry *row_map_at(const struct row_map *map, size_t number)
{
    CHECK_OP(number, <, map->count);
    return &map->rows[number]->entry;
}

/* The head of the key decides most comparisons, so sorting rarely touches the rows, which lie far apart. */
struct sort_key {
    uint64_t head[2];
    const struct omap_entry *entry;
};

static int compare_sort_keys(const void *a, const void *b)
{
    const struct sort_key *left = a;
    const struct sort_key *right = b;

    for (size_t i = 0; i < 2; i++) {
        if (left->head[i] != right->head[i]) {
            return left->head[i] < right->head[i] ? -1 : 1;
        }
    }
    return omap_compare(left->entry->key, left->entry->key_len, right->entry->key,
                        right->entry->key_len);
}

const struct omap_entry **row_map_sorted(const struct row_map *map, size_t *out_count)
{
    AUTO_FREE struct sort_key *keys = xreallocarray(NULL, map->count, sizeof(*keys));
    const struct omap_entry **sorted = xreallocarray(NULL, map->count, sizeof(struct omap_entry *));
    size_t count = 0;

    for (size_t i = 0; i < map->count; i++) {
        const struct row *row = map->rows[i];
        uint8_t head[sizeof(keys->head)] = {0};
        if (row->is_hidden) {
            continue;
        }
        memcpy(head, row->key, MIN(row->entry.key_len, sizeof(head)));
        keys[count++] = (struct sort_key){{omap_word(head), omap_word(head + 8)}, &row->entry};
    }
    qsort(keys, count, sizeof(*keys), compare_sort_keys);
    for (size_t i = 0; i < count; i++) {
        sorted[i] = keys[i].entry;
    }
    *out_count = count;
    return sorted;
}

size_t row_map_bytes(const struct row_map *map)
{
    size_t index_bytes = map->count * 2 * (sizeof(struct slot) + sizeof(struct row *)); /* about */

    return map->chunk_bytes - map->free_bytes + omap_bytes(map->large) + index_bytes;
}

size_t row_map_large_bytes(const struct row_map *map)
{
    return omap_count(map->large) != 0 ? omap_bytes(map->large) : 0;
}

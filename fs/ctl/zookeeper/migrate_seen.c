/* SPDX-License-Identifier: Apache-2.0
 *
 * A set of hashes. import --follow uses it to copy only the nodes that have changed, and to remove
 * only nodes that the import itself has copied.
 */
#include "fs/ctl/zookeeper/migrate_seen.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "fs/ctl/zookeeper/migrate.h"

#define SLOTS_MIN 64u
#define DROPPED   1u /* marks a slot whose hash was dropped; a free slot is 0 */

static uint64_t *slot_of(const struct migrate_seen *seen, uint64_t hash)
{
    size_t at = hash & (seen->capacity - 1);

    while (seen->slots[at] != 0 && seen->slots[at] != hash) {
        at = (at + 1) & (seen->capacity - 1);
    }
    return &seen->slots[at];
}

static void grow(struct migrate_seen *seen)
{
    struct migrate_seen larger = {.count = seen->count,
                                  .capacity = seen->capacity != 0 ? 2 * seen->capacity : SLOTS_MIN};

    larger.slots = xcalloc(larger.capacity, sizeof *larger.slots);
    for (size_t i = 0; i < seen->capacity; i++) {
        if (seen->slots[i] > DROPPED) {
            *slot_of(&larger, seen->slots[i]) = seen->slots[i];
        }
    }
    free(seen->slots);
    *seen = larger;
}

void migrate_seen_add(struct migrate_seen *seen, uint64_t hash)
{
    if (migrate_seen_has(seen, hash)) {
        return;
    }
    if (2 * (seen->count + 1) > seen->capacity) {
        grow(seen);
    }
    *slot_of(seen, hash) = hash;
    seen->count++;
}

bool migrate_seen_has(const struct migrate_seen *seen, uint64_t hash)
{
    return seen->capacity != 0 && *slot_of(seen, hash) == hash;
}

void migrate_seen_drop(struct migrate_seen *seen, uint64_t hash)
{
    if (migrate_seen_has(seen, hash)) {
        *slot_of(seen, hash) = DROPPED;
    }
}

/* ---- hashes ---- */

static uint64_t hash_of(const char *path, size_t len, uint64_t seed)
{
    uint64_t hash = XXH3_64bits_withSeed(path, len, seed);

    return hash > DROPPED ? hash : DROPPED + 1;
}

uint64_t migrate_hash_path(const char *path, size_t len)
{
    return hash_of(path, len, 0);
}

uint64_t migrate_hash_node(const char *path, const struct migrate_node *node)
{
    const struct migrate_stamp *stamp = &node->stamp;
    const int64_t state[] = {1, stamp->version, stamp->aversion, stamp->birth_ns, stamp->mtime_ns};

    return hash_of(path, strlen(path), XXH3_64bits(state, sizeof state));
}

/* Returns a hash that changes whenever the set of children changes. Adding a child increases `creates`. Removing a
 * child shortens `names`. */
uint64_t migrate_hash_names(const char *path, const struct migrate_node *node)
{
    const uint64_t state[] = {2, node->creates, node->names.len};

    return hash_of(path, strlen(path), XXH3_64bits(state, sizeof state));
}

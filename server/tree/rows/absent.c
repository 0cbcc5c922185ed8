/* SPDX-License-Identifier: Apache-2.0
 *
 * Negative lookup cache for busy directories. Every create first checks that its name is free, and the lookup of a
 * missing key (a "miss") is the slowest lookup in the store. The cache is not part of the replicated state.
 *
 * The names of a busy directory are loaded gradually, in cookie order, into a Bloom filter that all directories share.
 *
 * Invariant: the filter contains every name of the directory dirs[i] whose cookie is below dirs[i].known. So if such a
 * name is not in the filter, it does not exist. The filter may also match names that do not exist, so after a match the
 * lookup must still ask the store.
 */
#include "server/tree/rows/absent.h"
#include "server/tree/tree_internal.h"

#define BLOCK_WORDS    8u /* one CPU cache line, which holds all bits of a name */
#define BLOCKS         (1u << 15)
#define BITS_OF_NAME   4u
#define NAMES_MAX      (BLOCKS * BLOCK_WORDS * 8u) /* 8 bits per name give 1 false positive in 40 */
#define DIRS           1024u
#define MISSES_BUSY    32u /* misses that make a directory busy */
#define NAMES_PER_MISS 64u /* names loaded per miss */

struct absent_dir {
    uint64_t ino;
    uint64_t known;
    /* Counts this directory's misses, up to MISSES_BUSY. If a different directory maps to the same slot, each of its
     * misses decrements the count. Once the count is 0, that directory takes over the slot. */
    uint32_t misses;
};

struct absent {
    struct absent_dir dirs[DIRS]; /* direct-mapped by ino */
    uint64_t names;               /* number of names in the filter */
    uint64_t pause;               /* misses to skip before loading names again */
    uint64_t filter[BLOCKS][BLOCK_WORDS];
};

/* State of one scan that loads names into the filter. */
struct filling {
    struct absent *absent;
    uint64_t known;
    size_t count;
};

struct absent *absent_new(void)
{
    return xcalloc(1, sizeof(struct absent));
}

/* ---- The filter ---- */

/* Hashes the key of a child. Its cookie is already a hash of the name. */
static uint64_t hash_of(const uint8_t *key)
{
    return (get_be64(key + 9) ^ get_be64(key + 1) * 0x9e3779b97f4a7c15U) * 0xff51afd7ed558ccdU;
}

/* The top bits of the hash select the block; each group of nine low bits selects a bit in it. */
static bool filter_has(const struct absent *absent, uint64_t hash)
{
    const uint64_t *block = absent->filter[hash >> 49];
    uint64_t all = 1;

    for (unsigned i = 0; i < BITS_OF_NAME; i++, hash >>= 9) {
        all &= block[hash / 64 % BLOCK_WORDS] >> hash % 64;
    }
    return all != 0;
}

static void filter_add(struct absent *absent, uint64_t hash)
{
    uint64_t *block = absent->filter[hash >> 49];

    if (filter_has(absent, hash)) {
        return;
    }
    for (unsigned i = 0; i < BITS_OF_NAME; i++, hash >>= 9) {
        block[hash / 64 % BLOCK_WORDS] |= (uint64_t)1 << hash % 64;
    }
    absent->names++;
}

/* ---- The directories ---- */

static bool load_name(void *arg, const struct row *row)
{
    struct filling *filling = arg;

    filter_add(filling->absent, hash_of(row->key));
    filling->known = row_second(row);
    return ++filling->count < NAMES_PER_MISS;
}

static void load_names(struct tree *tree, struct absent_dir *dir)
{
    struct filling filling = {.absent = tree->absent};
    bool is_complete = row_scan_children(tree, dir->ino, dir->known, load_name, &filling);

    dir->known = is_complete ? UINT64_MAX : filling.known;
}

bool absent_is(struct tree *tree, const struct row_key *key)
{
    uint64_t ino = get_be64(key->bytes + 1);
    struct absent_dir *dir = &tree->absent->dirs[ino % DIRS];
    bool is_absent = dir->ino == ino && get_be64(key->bytes + 9) < dir->known &&
                     !filter_has(tree->absent, hash_of(key->bytes));

    if (is_absent) {
        dir->misses = MISSES_BUSY;
    }
    return is_absent;
}

void absent_missed(struct tree *tree, const struct row_key *key)
{
    uint64_t ino = get_be64(key->bytes + 1);
    struct absent *absent = tree->absent;
    struct absent_dir *dir = &absent->dirs[ino % DIRS];

    if (absent->pause > 0) {
        absent->pause--;
    } else if (dir->ino != ino && dir->misses > 0) {
        dir->misses--;
    } else if (dir->ino != ino) {
        *dir = (struct absent_dir){.ino = ino, .misses = 1};
    } else if (dir->misses < MISSES_BUSY) {
        dir->misses++;
    } else if (absent->names >= NAMES_MAX) {
        /* The filter is full. Clear the filter and pause loading. The pause spreads the cost of a refill over many
         * misses. */
        memset(absent, 0, sizeof(*absent));
        absent->pause = NAMES_MAX;
    } else if (get_be64(key->bytes + 9) >= dir->known && tree->draft == NULL &&
               tree->multi == NULL) {
        /* Never load names during a transaction. The scan would miss the names that the transaction has removed. After
         * a rollback, those names would exist but would not be in the filter. */
        load_names(tree, dir);
    }
}

void absent_note_created(struct tree *tree, const struct row_key *key)
{
    uint64_t ino = get_be64(key->bytes + 1);

    if (tree->absent->dirs[ino % DIRS].ino == ino) {
        filter_add(tree->absent, hash_of(key->bytes));
    }
}

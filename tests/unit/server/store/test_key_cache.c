/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/store/key_cache, alone and in a store on RocksDB.
 */
#include <malloc.h>

#include "server/store/database.h"
#include "server/store/key_cache.h"
#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

#define DIR_BYTES 9u /* the prefix of a listing */
#define GROUPS    3u
#define STEPS     4000u

static struct store_fixture local;
static struct omap *model;

static int setup(UNUSED void **state)
{
    store_fixture_init(&local);
    store_fixture_open(&local);
    model = omap_new();
    return 0;
}

static int teardown(UNUSED void **state)
{
    store_fixture_done(&local);
    omap_free(model);
    return 0;
}

FIXTURE(void, setup, teardown);

struct key {
    uint8_t bytes[DIR_BYTES + 4];
};

static struct key key_of(uint64_t group, uint32_t name)
{
    struct key key = {{'N'}};

    put_be64(key.bytes + 1, group);
    put_be32(key.bytes + DIR_BYTES, name);
    return key;
}

/* Writes a row to the store and the model. A NULL value removes it. */
static void change(struct key key, const char *value, bool in_transaction)
{
    size_t len = value != NULL ? strlen(value) : 0;

    if (in_transaction) {
        struct omap *rows = omap_new();
        omap_put(rows, &key, sizeof key, value, len);
        local.kv.take(local.kv.context, rows);
        omap_free(rows);
    } else if (value != NULL) {
        local.kv.put(local.kv.context, &key, sizeof key, value, len);
    } else {
        local.kv.remove(local.kv.context, &key, sizeof key);
    }
    if (value != NULL) {
        omap_put(model, &key, sizeof key, value, len);
    } else {
        omap_remove(model, &key, sizeof key);
    }
}

/* Leaves tombstones in RocksDB for so many names of each group. */
static void wear(uint32_t names)
{
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; i < GROUPS * names; i++) {
            change(key_of(i % GROUPS, i / GROUPS), pass == 0 ? "holder" : NULL, false);
        }
        store_fixture_drain(&local);
    }
}

/* Compares a listing with the model, and returns the tombstones over which RocksDB has stepped. */
static uint64_t list(struct key from)
{
    uint64_t before = database_skipped_rows();

    store_fixture_check_scan(&local, model, &from, sizeof from, DIR_BYTES, SIZE_MAX);
    return database_skipped_rows() - before;
}

TEST_F(only_the_first_listing_of_a_used_directory_steps_over_its_tombstones)
{
    const struct key first = key_of(1, 1);

    wear(300);
    assert_in_range(list(first), 299, 300);
    for (uint32_t name = 1000; name < 1100; name++) {
        change(key_of(1, name), "holder", name % 2 == 0);
        change(key_of(1, name - 5), NULL, name % 3 == 0);
        if (name % 30 == 0) {
            store_fixture_drain(&local);
        }
        assert_int_equal(list(first), 0);
    }
    uint64_t before = database_skipped_rows();
    assert_true(local.kv.is_cached(local.kv.context, &first, sizeof first, DIR_BYTES));
    assert_int_equal(database_skipped_rows(), before);
}

TEST_F(a_short_range_is_sought_in_rocksdb_only_once)
{
    wear(2);
    assert_int_equal(list(key_of(2, 0)), 2);
    change(key_of(2, 1), "back", false);
    assert_int_equal(list(key_of(2, 0)), 0);
}

TEST_F(a_directory_that_outgrows_its_list_is_scanned_again)
{
    wear(50);
    assert_int_not_equal(list(key_of(0, 0)), 0);
    for (uint32_t name = 0; name < KEY_LIST_BYTES_MAX / sizeof(struct key); name++) {
        change(key_of(0, 1000 + name), "", false);
    }
    assert_int_not_equal(list(key_of(0, 0)), 0);
    assert_int_not_equal(list(key_of(0, 0)), 0);
}

TEST_F(random_scans_of_used_directories_equal_a_plain_map)
{
    static const char *const values[] = {"", "x", "longer", NULL, NULL, NULL, NULL, NULL};
    unsigned seed = test_seed(31415);

    wear(300);
    for (unsigned step = 1; step <= STEPS; step++) {
        const struct key key =
            key_of((unsigned)rand_r(&seed) % GROUPS, (unsigned)rand_r(&seed) % 300);
        const struct key from =
            key_of((unsigned)rand_r(&seed) % GROUPS, (unsigned)rand_r(&seed) % 300);
        size_t prefix_len = DIR_BYTES - 1 + (unsigned)rand_r(&seed) % 6;
        size_t count_max = rand_r(&seed) % 2 == 0 ? SIZE_MAX : 1 + (unsigned)rand_r(&seed) % 5;
        change(key, values[(unsigned)rand_r(&seed) % 8], rand_r(&seed) % 2 == 0);
        store_fixture_check_scan(&local, model, &from, sizeof from, prefix_len, count_max);
        if (step % (STEPS / 4) == 0) {
            store_fixture_drain(&local);
        }
    }
    store_fixture_check(&local, model);
}

TEST(the_cache_keeps_its_limit_with_100000_used_directories)
{
    static struct key_list keys;
    struct key_cache cache = {0};
    size_t heap_before = mallinfo2().uordblks;

    for (uint64_t group = 0; group < 100000; group++) {
        const struct key start = key_of(group, 0);
        key_list_begin(&keys, &start, sizeof start);
        key_cache_add(&cache, &keys, DIR_BYTES, KEY_LIST_BYTES_MAX);
        for (uint32_t name = 0; name < group % 8; name++) {
            const struct key key = key_of(group, name);
            key_cache_update(&cache, &key, sizeof key, /* is_live */ true);
        }
        assert_true(cache.bytes <= KEY_CACHE_BYTES_MAX);
    }
    assert_true(mallinfo2().uordblks <= heap_before + KEY_CACHE_BYTES_MAX);
    const struct key oldest = key_of(0, 0);
    const struct key newest = key_of(99999, 0);
    assert_false(key_cache_get(&cache, &oldest, sizeof oldest, DIR_BYTES, &keys));
    assert_true(key_cache_get(&cache, &newest, sizeof newest, DIR_BYTES, &keys));
    key_cache_done(&cache);
    assert_int_equal(cache.bytes, 0);
}

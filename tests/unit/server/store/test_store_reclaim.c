/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/store/reclaim and meter, on RocksDB.
 */
#include <poll.h>
#include <stdio.h>

#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

#define ROWS 2000u

static struct store_fixture local;

static int setup(UNUSED void **state)
{
    store_fixture_init(&local);
    local.has_default_sizes = true;
    store_fixture_open(&local);
    return 0;
}

static int teardown(UNUSED void **state)
{
    store_fixture_done(&local);
    return 0;
}

FIXTURE(void, setup, teardown);

static const char *key_of(size_t row)
{
    static char key[16];

    (void)snprintf(key, sizeof key, "%06zu", row);
    return key;
}

static const char *value_of(size_t row, size_t bytes)
{
    static char value[8 * KIB];

    memset(value, 'a' + (int)(row % 26), bytes);
    value[bytes] = '\0';
    return value;
}

static void begin(uint64_t expected_live)
{
    const struct reclaim_request request = {.expected_live = expected_live};

    while (!store_reclaim(local.store, &request)) {
        store_fixture_wait(&local);
    }
}

static struct disk_use reclaim(uint64_t expected_live)
{
    struct disk_use use = {.is_reclaiming = true};

    begin(expected_live);
    while (use.is_reclaiming) {
        (void)poll(NULL, 0, 1); /* the store calls no callback at the end */
        store_poll(local.store, 0, 0);
        store_disk_use(local.store, &use);
    }
    assert_int_equal(use.expected_live, expected_live);
    return use;
}

static void fill(size_t bytes)
{
    for (size_t i = 0; i < ROWS; i++) {
        store_fixture_put(&local, key_of(i), value_of(i, bytes));
    }
    store_fixture_reopen(&local);
}

/* Removes three rows of four, so that every file keeps some, and then the rest. */
static void check_space_comes_back(size_t bytes)
{
    uint64_t live = ROWS / 4 * bytes;

    fill(bytes);
    for (size_t i = 0; i < ROWS; i++) {
        if (i % 4 != 0) {
            store_fixture_remove(&local, key_of(i));
        }
    }
    struct disk_use use = reclaim(live);
    assert_in_range(use.found_live, live, live + live / 10);
    assert_in_range(use.store, live, live + live / 10 + 200 * KIB);
    for (size_t i = 0; i < ROWS; i += 4) {
        assert_string_equal(store_fixture_get(&local, key_of(i)), value_of(i, bytes));
        store_fixture_remove(&local, key_of(i));
    }
    assert_true(reclaim(0).store < 200 * KIB);
}

TEST_F(the_space_of_large_rows_comes_back)
{
    check_space_comes_back(5 * KIB);
}

TEST_F(the_space_of_small_rows_comes_back)
{
    check_space_comes_back(2 * KIB);
}

static bool count_row(void *arg, UNUSED const uint8_t *key, UNUSED size_t key_len,
                      UNUSED const uint8_t *value, UNUSED size_t value_len)
{
    (*(size_t *)arg)++;
    return true;
}

/* Scans all rows, of which there must be so many. Returns the tombstones that have slowed it down. */
static uint64_t skipped_by_scan(size_t expected_rows)
{
    struct disk_use before;
    struct disk_use after;
    size_t rows = 0;

    store_disk_use(local.store, &before);
    local.kv.scan(local.kv.context, "", 0, 0, count_row, &rows);
    store_disk_use(local.store, &after);
    assert_int_equal(rows, expected_rows);
    return after.skipped_rows - before.skipped_rows;
}

TEST_F(rows_that_never_reached_rocksdb_leave_no_tombstone)
{
    struct omap *removals = omap_new();

    store_fixture_put(&local, "stays", "x");
    for (size_t i = 0; i < ROWS; i++) {
        store_fixture_put(&local, key_of(i), "x");
        if (i % 2 == 0) {
            store_fixture_remove(&local, key_of(i));
        } else {
            omap_put(removals, key_of(i), strlen(key_of(i)), NULL, 0);
        }
    }
    local.kv.take(local.kv.context, removals);
    omap_free(removals);
    assert_int_equal(skipped_by_scan(1), 0);
    store_fixture_reopen(&local);
    assert_int_equal(skipped_by_scan(1), 0);
}

TEST_F(scans_count_the_tombstones_of_stored_rows_until_a_reclaim_removes_them)
{
    fill(10);
    for (size_t i = 1; i < ROWS; i++) {
        store_fixture_put(&local, key_of(i), "again");
        store_fixture_remove(&local, key_of(i));
    }
    assert_in_range(skipped_by_scan(1), ROWS - 100, ROWS);
    store_fixture_reopen(&local);
    assert_in_range(skipped_by_scan(1), ROWS - 100, ROWS);
    assert_int_equal(reclaim(0).skipped_rows, 0);
    assert_int_equal(skipped_by_scan(1), 0);
}

TEST_F(scans_count_their_seeks_in_small_tables_until_a_reclaim_merges_them)
{
    struct disk_use use;
    uint64_t skipped[4];

    for (size_t i = 0; i < 4; i++) {
        store_fixture_put(&local, "row", value_of(i, 10));
        store_fixture_reopen(&local);
        skipped[i] = skipped_by_scan(1);
    }
    store_disk_use(local.store, &use);
    assert_int_equal(use.level0_tables, 4);
    assert_true(skipped[0] == 0 && skipped[1] > 0 && skipped[3] == 3 * skipped[1]);
    assert_int_equal(reclaim(0).level0_tables, 0);
    assert_int_equal(skipped_by_scan(1), 0);
}

TEST_F(the_store_can_be_closed_during_a_reclaim)
{
    fill(5 * KIB);
    store_fixture_remove(&local, key_of(0));
    begin(0);
    store_fixture_drain(&local);
    store_fixture_reopen(&local);
    assert_null(store_fixture_get(&local, key_of(0)));
    assert_string_equal(store_fixture_get(&local, key_of(1)), value_of(1, 5 * KIB));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A row map behaves like a plain ordered map with tombstones.
 */
#include "server/store/row_map.h"
#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

#define STEPS 5000u

static struct row_map *map;
static struct omap *model;
static uint8_t bytes[100 * KIB];

static int setup(UNUSED void **state)
{
    map = row_map_new();
    model = omap_new();
    for (size_t i = 0; i < sizeof(bytes); i++) {
        bytes[i] = (uint8_t)(i + i / 251);
    }
    return 0;
}

static int teardown(UNUSED void **state)
{
    row_map_free(map);
    omap_free(model);
    return 0;
}

FIXTURE(void, setup, teardown);

static void put(const void *key, size_t key_len, const void *value, size_t value_len)
{
    row_map_put(map, key, key_len, value, value_len);
    omap_put(model, key, key_len, value, value_len);
}

static void expect_same(const struct omap_entry *row, const struct omap_entry *expected)
{
    assert_int_equal(row != NULL, expected != NULL);
    if (row != NULL && expected != NULL) {
        assert_int_equal(omap_compare(row->key, row->key_len, expected->key, expected->key_len), 0);
        assert_int_equal(row->deleted, expected->deleted);
        assert_int_equal(
            omap_compare(row->value, row->value_len, expected->value, expected->value_len), 0);
    }
}

static void expect_scan(const uint8_t *key, size_t key_len, uint8_t last_kind)
{
    struct omap_entry *row = row_map_seek(map, key, key_len, last_kind);

    for (const struct omap_entry *expected = omap_seek(model, key, key_len);
         expected != NULL && expected->key[0] <= last_kind; expected = omap_next(model, expected)) {
        expect_same(row, expected);
        row = row_map_next(row);
    }
    assert_true(row == NULL || row->key[0] > last_kind);
}

static void expect_all(void)
{
    size_t count = 0;
    const struct omap_entry **sorted = row_map_sorted(map, &count);
    const struct omap_entry *expected = omap_seek(model, NULL, 0);
    bool has_large = false;

    assert_int_equal(count, omap_count(model));
    for (size_t i = 0; expected != NULL; i++, expected = omap_next(model, expected)) {
        expect_same(sorted[i], expected);
        has_large = has_large || expected->value_len >= LARGE_VALUE_BYTES;
    }
    assert_int_equal(row_map_large_bytes(map) != 0, has_large);
    free(sorted);
}

/* Changes up to four rows, one by one or by taking them from another map. */
static void change(unsigned *seed)
{
    static const size_t lengths[] = {0,      1, 9, 100, LARGE_VALUE_BYTES - 1, LARGE_VALUE_BYTES,
                                     9 * KIB};
    struct omap *rows = rand_r(seed) % 2 == 0 ? omap_new() : NULL;
    uint8_t key[STORE_FIXTURE_KEY_BYTES];

    for (int i = rand_r(seed) % 5; i > 0; i--) {
        size_t key_len = store_fixture_key(seed, key);
        const uint8_t *value = rand_r(seed) % 4 == 0 ? NULL : bytes + rand_r(seed) % 256;
        size_t value_len = value != NULL ? lengths[(size_t)rand_r(seed) % COUNT(lengths)] : 0;
        omap_put(model, key, key_len, value, value_len);
        if (rows != NULL) {
            omap_put(rows, key, key_len, value, value_len);
        } else {
            row_map_put(map, key, key_len, value, value_len);
        }
    }
    if (rows != NULL) {
        row_map_take(map, rows);
        assert_int_equal(omap_count(rows), 0);
        omap_free(rows);
    }
}

TEST_F(random_work_equals_a_plain_map)
{
    unsigned seed = test_seed(16180);
    uint8_t key[STORE_FIXTURE_KEY_BYTES];

    for (unsigned step = 1; step <= STEPS; step++) {
        change(&seed);
        size_t key_len = store_fixture_key(&seed, key);
        expect_same(row_map_get(map, key, key_len), omap_get(model, key, key_len));
        if (rand_r(&seed) % 16 == 0) {
            expect_scan(key, key_len, rand_r(&seed) % 4 == 0 ? UINT8_MAX : key[0]);
        }
        if (step % 100 == 0) { /* Scans meet the most unordered rows in a young map. */
            expect_all();
            assert_true(teardown(NULL) == 0 && setup(NULL) == 0);
        }
    }
}

TEST_F(a_hidden_tombstone_is_in_no_scan_until_its_row_is_written_again)
{
    unsigned seed = test_seed(27182);
    uint8_t key[STORE_FIXTURE_KEY_BYTES];

    for (unsigned step = 1; step <= STEPS; step++) {
        change(&seed);
        size_t key_len = store_fixture_key(&seed, key);
        put(key, key_len, NULL, 0);
        row_map_hide(map, key, key_len);
        omap_remove(model, key, key_len);
        assert_true(row_map_get(map, key, key_len)->deleted);
        if (rand_r(&seed) % 16 == 0) {
            expect_scan(key, 1, rand_r(&seed) % 4 == 0 ? UINT8_MAX : key[0]);
        }
        if (step % 100 == 0) {
            expect_all();
            assert_true(teardown(NULL) == 0 && setup(NULL) == 0);
        }
    }
}

TEST_F(the_first_scan_finds_all_of_very_many_rows)
{
    uint8_t key[24] = "Nthe same sixteen...";

    for (uint32_t i = 0; i < 40000; i++) {
        put_be32(key + 20, i * 2654435761u);
        put(key, sizeof(key), &i, sizeof(i));
    }
    expect_all();
    expect_scan(key, 1, 'N');
}

TEST_F(a_key_may_be_longer_than_a_chunk)
{
    put("a", 1, "before", 6);
    put(bytes, sizeof(bytes), "v", 1);
    put("b", 1, "after", 5);
    expect_all();
}

TEST_F(a_row_that_is_written_again_and_again_takes_little_memory)
{
    for (size_t len = 0; len < 2 * LARGE_VALUE_BYTES; len++) {
        put("k", 1, bytes, len);
    }
    assert_true(row_map_bytes(map) < 6 * LARGE_VALUE_BYTES);
    put("k", 1, NULL, 0);
    expect_all();
}

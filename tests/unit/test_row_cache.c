/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the cache of recently used rows. test_store_model.c shows that the store never returns an old row.
 */
#include "common/limits.h"
#include "server/store/row_cache.h"
#include "tests/lib/test.h"

#define CACHE_BYTES (4u * MIB)

static int make(void **state)
{
    struct row_cache *cache = calloc(1, sizeof(struct row_cache));

    *state = cache;
    return cache == NULL || row_cache_init(cache, CACHE_BYTES) != ERR_OK;
}

static int drop(void **state)
{
    row_cache_done(*state);
    free(*state);
    return 0;
}

FIXTURE(struct row_cache, make, drop);

static void expect(struct row_cache *cache, const char *key, const char *value)
{
    size_t len = 0;
    const uint8_t *found = row_cache_get(cache, key, strlen(key), &len);

    if (value == NULL) {
        assert_null(found);
        return;
    }
    assert_non_null(found);
    assert_int_equal(len, strlen(value));
    assert_memory_equal(found, value, len);
}

TEST_F(a_row_is_there_until_it_is_forgotten)
{
    expect(fixture, "key", NULL);
    row_cache_put(fixture, "key", 3, "value", 5);
    row_cache_put(fixture, "empty", 5, NULL, 0);
    expect(fixture, "key", "value");
    expect(fixture, "ke", NULL);
    expect(fixture, "empty", "");
    row_cache_put(fixture, "key", 3, "other", 5);
    expect(fixture, "key", "other");
    row_cache_forget(fixture, "key", 3);
    row_cache_forget(fixture, "none", 4);
    expect(fixture, "key", NULL);
    expect(fixture, "empty", "");
}

TEST_F(an_update_changes_only_a_cached_row)
{
    static const char too_long[ROW_CACHE_ROW_BYTES];

    row_cache_update(fixture, "key", 3, "value", 5);
    expect(fixture, "key", NULL);
    row_cache_put(fixture, "key", 3, "value", 5);
    row_cache_put(fixture, "next", 4, "stays", 5);
    row_cache_update(fixture, "key", 3, "equal", 5);
    expect(fixture, "key", "equal");
    row_cache_update(fixture, "key", 3, "a longer one", 12);
    expect(fixture, "key", "a longer one");
    row_cache_update(fixture, "key", 3, too_long, sizeof(too_long));
    expect(fixture, "key", NULL);
    expect(fixture, "next", "stays");
}

TEST_F(a_long_row_is_not_kept)
{
    char bytes[ROW_CACHE_ROW_BYTES + 1];
    size_t len;

    memset(bytes, 'x', sizeof(bytes));
    row_cache_put(fixture, "key", 3, bytes, ROW_CACHE_ROW_BYTES - 3);
    assert_non_null(row_cache_get(fixture, "key", 3, &len));
    assert_int_equal(len, ROW_CACHE_ROW_BYTES - 3);
    row_cache_put(fixture, "long", 4, bytes, ROW_CACHE_ROW_BYTES - 3);
    assert_null(row_cache_get(fixture, "long", 4, &len));
    row_cache_put(fixture, bytes, ROW_CACHE_ROW_BYTES + 1, NULL, 0);
    assert_null(row_cache_get(fixture, bytes, ROW_CACHE_ROW_BYTES + 1, &len));
}

TEST_F(a_node_with_the_most_data_that_fits_its_row_is_cached)
{
    char bytes[162 + DATA_INLINE_BYTES_MAX] = {0}; /* flags, and every field that they announce */
    char key[17 + 32] = {1};                       /* with a name of usual length */
    size_t len;

    row_cache_put(fixture, key, sizeof(key), bytes, sizeof(bytes));
    assert_non_null(row_cache_get(fixture, key, sizeof(key), &len));
}

/* Row i of many: some are short, some long. */
static size_t row_of(uint32_t i, uint8_t bytes[ROW_CACHE_ROW_BYTES])
{
    size_t len = 4 + i % 500;

    memset(bytes, (int)(i % 251), len);
    memcpy(bytes, &i, sizeof(i));
    return len;
}

/* Counts how many of these rows are cached. Each of them must be right. */
static size_t count_kept(struct row_cache *cache, uint32_t from, uint32_t to)
{
    uint8_t bytes[ROW_CACHE_ROW_BYTES];
    size_t kept = 0;

    for (uint32_t i = from; i < to; i++) {
        size_t want = row_of(i, bytes);
        size_t len = 0;
        const uint8_t *found = row_cache_get(cache, &i, sizeof(i), &len);
        if (found != NULL) {
            assert_int_equal(len, want);
            assert_memory_equal(found, bytes, len);
            kept++;
        }
    }
    return kept;
}

static void put_rows(struct row_cache *cache, uint32_t from, uint32_t to)
{
    uint8_t bytes[ROW_CACHE_ROW_BYTES];

    for (uint32_t i = from; i < to; i++) {
        size_t len = row_of(i, bytes);
        row_cache_put(cache, &i, sizeof(i), bytes, len);
    }
}

TEST_F(the_cache_grows_with_use_up_to_its_limit)
{
    put_rows(fixture, 0, 100);
    assert_int_equal(count_kept(fixture, 0, 100), 100);
    assert_int_equal(fixture->pages_used, 1);
    put_rows(fixture, 0, 10000); /* some 2.6 MB */
    assert_int_equal(count_kept(fixture, 0, 10000), 10000);
    put_rows(fixture, 10000, 100000);
    assert_int_equal(fixture->pages_used, fixture->pages_max);
    assert_in_range(count_kept(fixture, 0, 100000), 10000, 16000);
    for (uint32_t i = 0; i < 100000; i++) {
        row_cache_forget(fixture, &i, sizeof(i));
    }
    assert_int_equal(count_kept(fixture, 0, 100000), 0);
}

TEST_F(rows_that_are_read_stay_longer)
{
    put_rows(fixture, 0, 5000);
    for (uint32_t i = 5000; i < 100000; i += 5000) {
        assert_in_range(count_kept(fixture, 0, 1000), 800, 1000);
        put_rows(fixture, i, i + 5000);
    }
    assert_in_range(count_kept(fixture, 1000, 5000), 0, 500);
}

/* Any client can choose colliding names: their first word equals that of the hash's secret, which makes a factor 0. */
TEST_F(rows_with_one_hash_take_one_place)
{
    const uint8_t value[ROW_CACHE_ROW_BYTES / 2] = {0};
    char key[33];

    for (int i = 0; i < 80; i++) {
        (void)snprintf(key, sizeof(key), "\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08daaaaaaaaaaaaaaaa", i);
        row_cache_put(fixture, key, 32, value, sizeof(value));
    }
    assert_in_range(fixture->depth, 1, 8);
    size_t len = 0;
    assert_non_null(row_cache_get(fixture, key, 32, &len));
    assert_int_equal(len, sizeof(value));
}

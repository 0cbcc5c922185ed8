/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the cache of recently used rows. test_store_model.c shows that the store never returns an old row.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/limits.h"
#include "server/store/row_cache.h"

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

static void a_row_is_there_until_it_is_forgotten(void **state)
{
    struct row_cache *cache = *state;

    expect(cache, "key", NULL);
    row_cache_put(cache, "key", 3, "value", 5);
    row_cache_put(cache, "empty", 5, NULL, 0);
    expect(cache, "key", "value");
    expect(cache, "ke", NULL);
    expect(cache, "empty", "");
    row_cache_put(cache, "key", 3, "other", 5);
    expect(cache, "key", "other");
    row_cache_forget(cache, "key", 3);
    row_cache_forget(cache, "none", 4);
    expect(cache, "key", NULL);
    expect(cache, "empty", "");
}

static void an_update_changes_only_a_cached_row(void **state)
{
    struct row_cache *cache = *state;
    static const char too_long[ROW_CACHE_ROW_BYTES];

    row_cache_update(cache, "key", 3, "value", 5);
    expect(cache, "key", NULL);
    row_cache_put(cache, "key", 3, "value", 5);
    row_cache_put(cache, "next", 4, "stays", 5);
    row_cache_update(cache, "key", 3, "equal", 5);
    expect(cache, "key", "equal");
    row_cache_update(cache, "key", 3, "a longer one", 12);
    expect(cache, "key", "a longer one");
    row_cache_update(cache, "key", 3, too_long, sizeof(too_long));
    expect(cache, "key", NULL);
    expect(cache, "next", "stays");
}

static void a_long_row_is_not_kept(void **state)
{
    struct row_cache *cache = *state;
    char bytes[ROW_CACHE_ROW_BYTES + 1];
    size_t len;

    memset(bytes, 'x', sizeof(bytes));
    row_cache_put(cache, "key", 3, bytes, ROW_CACHE_ROW_BYTES - 3);
    assert_non_null(row_cache_get(cache, "key", 3, &len));
    assert_int_equal(len, ROW_CACHE_ROW_BYTES - 3);
    row_cache_put(cache, "long", 4, bytes, ROW_CACHE_ROW_BYTES - 3);
    assert_null(row_cache_get(cache, "long", 4, &len));
    row_cache_put(cache, bytes, ROW_CACHE_ROW_BYTES + 1, NULL, 0);
    assert_null(row_cache_get(cache, bytes, ROW_CACHE_ROW_BYTES + 1, &len));
}

static void a_node_with_the_most_data_that_fits_its_row_is_cached(void **state)
{
    struct row_cache *cache = *state;
    char bytes[162 + DATA_INLINE_BYTES_MAX] = {0}; /* flags, and every field that they announce */
    char key[17 + 32] = {1};                       /* with a name of usual length */
    size_t len;

    row_cache_put(cache, key, sizeof(key), bytes, sizeof(bytes));
    assert_non_null(row_cache_get(cache, key, sizeof(key), &len));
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

static void the_cache_grows_with_use_up_to_its_limit(void **state)
{
    struct row_cache *cache = *state;

    put_rows(cache, 0, 100);
    assert_int_equal(count_kept(cache, 0, 100), 100);
    assert_int_equal(cache->pages_used, 1);
    put_rows(cache, 0, 10000); /* some 2.6 MB */
    assert_int_equal(count_kept(cache, 0, 10000), 10000);
    put_rows(cache, 10000, 100000);
    assert_int_equal(cache->pages_used, cache->pages_max);
    assert_in_range(count_kept(cache, 0, 100000), 10000, 16000);
    for (uint32_t i = 0; i < 100000; i++) {
        row_cache_forget(cache, &i, sizeof(i));
    }
    assert_int_equal(count_kept(cache, 0, 100000), 0);
}

static void rows_that_are_read_stay_longer(void **state)
{
    struct row_cache *cache = *state;

    put_rows(cache, 0, 5000);
    for (uint32_t i = 5000; i < 100000; i += 5000) {
        assert_in_range(count_kept(cache, 0, 1000), 800, 1000);
        put_rows(cache, i, i + 5000);
    }
    assert_in_range(count_kept(cache, 1000, 5000), 0, 500);
}

/* Any client can choose colliding names: their first word equals that of the hash's secret, which makes a factor 0. */
static void rows_with_one_hash_take_one_place(void **state)
{
    struct row_cache *cache = *state;
    const uint8_t value[ROW_CACHE_ROW_BYTES / 2] = {0};
    char key[33];

    for (int i = 0; i < 80; i++) {
        (void)snprintf(key, sizeof(key), "\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08daaaaaaaaaaaaaaaa", i);
        row_cache_put(cache, key, 32, value, sizeof(value));
    }
    assert_in_range(cache->depth, 1, 8);
    size_t len = 0;
    assert_non_null(row_cache_get(cache, key, 32, &len));
    assert_int_equal(len, sizeof(value));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, make, drop)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_row_is_there_until_it_is_forgotten),
        TEST(an_update_changes_only_a_cached_row),
        TEST(a_long_row_is_not_kept),
        TEST(a_node_with_the_most_data_that_fits_its_row_is_cached),
        TEST(the_cache_grows_with_use_up_to_its_limit),
        TEST(rows_that_are_read_stay_longer),
        TEST(rows_with_one_hash_take_one_place),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the cache of recently used rows. test_store_model.c shows that the store never returns an old row.
 */
#include "server/store/row_cache.h"
#include "tests/lib/asserts.h"

static struct row_cache cache;
static uint8_t zeros[ROW_CACHE_ROW_BYTES + 1];

static int setup(UNUSED void **state)
{
    row_cache_init(&cache, 4u * MIB);
    return 0;
}

static int teardown(UNUSED void **state)
{
    row_cache_done(&cache);
    return 0;
}

FIXTURE(void, setup, teardown);

static const char *get(const char *key)
{
    size_t len = 0;
    const uint8_t *found = row_cache_get(&cache, key, strlen(key), &len);

    assert_true(found == NULL || memchr(found, 0, len) == NULL);
    return found != NULL ? formatted("%.*s", (int)len, found) : "missing";
}

/* Puts a row whose value is zeros. Returns true if the cache has it then. */
static bool accepts(const void *key, size_t key_len, size_t value_len)
{
    size_t len = 0;

    row_cache_put(&cache, key, key_len, zeros, value_len);
    bool is_cached = row_cache_get(&cache, key, key_len, &len) != NULL;
    assert_true(!is_cached || len == value_len);
    return is_cached;
}

TEST_F(a_row_is_cached_until_it_is_forgotten)
{
    assert_string_equal(get("key"), "missing");
    row_cache_put(&cache, "key", 3, "value", 5);
    row_cache_put(&cache, "empty", 5, NULL, 0);
    assert_string_equal(get("key"), "value");
    assert_string_equal(get("ke"), "missing");
    assert_string_equal(get("empty"), "");
    row_cache_put(&cache, "key", 3, "other", 5);
    assert_string_equal(get("key"), "other");
    row_cache_forget(&cache, "key", 3);
    row_cache_forget(&cache, "none", 4);
    assert_string_equal(get("key"), "missing");
    assert_string_equal(get("empty"), "");
}

TEST_F(an_update_changes_only_a_cached_row)
{
    row_cache_update(&cache, "key", 3, "value", 5);
    assert_string_equal(get("key"), "missing");
    row_cache_put(&cache, "key", 3, "value", 5);
    row_cache_put(&cache, "next", 4, "stays", 5);
    row_cache_update(&cache, "key", 3, "equal", 5);
    assert_string_equal(get("key"), "equal");
    row_cache_update(&cache, "key", 3, "a longer one", 12);
    assert_string_equal(get("key"), "a longer one");
    row_cache_update(&cache, "key", 3, zeros, ROW_CACHE_ROW_BYTES);
    assert_string_equal(get("key"), "missing");
    assert_string_equal(get("next"), "stays");
}

TEST_F(the_size_of_a_row_is_limited_but_fits_a_node_with_inline_data)
{
    assert_true(accepts("key", 3, ROW_CACHE_ROW_BYTES - 3));
    assert_false(accepts("long", 4, ROW_CACHE_ROW_BYTES - 3));
    assert_false(accepts(zeros, ROW_CACHE_ROW_BYTES + 1, 0));
    /* These are the sizes of the row of a node with a name of 32 bytes and all optional fields. */
    assert_true(accepts(zeros, 17 + 32, 162 + DATA_INLINE_BYTES_MAX));
}

/* Makes the value of row i. Some values are short, some long. */
static size_t value_of(uint32_t i, uint8_t bytes[ROW_CACHE_ROW_BYTES])
{
    size_t len = 4 + i % 500;

    memset(bytes, (int)(i % 251), len);
    memcpy(bytes, &i, sizeof(i));
    return len;
}

static void put_rows(uint32_t from, uint32_t to)
{
    uint8_t bytes[ROW_CACHE_ROW_BYTES];

    for (uint32_t i = from; i < to; i++) {
        row_cache_put(&cache, &i, sizeof(i), bytes, value_of(i, bytes));
    }
}

/* Counts how many of these rows are cached. Each of them must be right. */
static size_t count_cached(uint32_t from, uint32_t to)
{
    uint8_t bytes[ROW_CACHE_ROW_BYTES];
    size_t count = 0;

    for (uint32_t i = from; i < to; i++) {
        size_t len = 0;
        const uint8_t *found = row_cache_get(&cache, &i, sizeof(i), &len);
        if (found != NULL) {
            assert_int_equal(len, value_of(i, bytes));
            assert_memory_equal(found, bytes, len);
            count++;
        }
    }
    return count;
}

TEST_F(the_cache_grows_with_use_up_to_its_limit)
{
    put_rows(0, 100);
    assert_int_equal(count_cached(0, 100), 100);
    assert_int_equal(cache.pages_used, 1);
    put_rows(0, 10000); /* about 2.6 MB */
    assert_int_equal(count_cached(0, 10000), 10000);
    put_rows(10000, 100000);
    assert_int_equal(cache.pages_used, cache.pages_max);
    assert_in_range(count_cached(0, 100000), 10000, 16000);
    for (uint32_t i = 0; i < 100000; i++) {
        row_cache_forget(&cache, &i, sizeof(i));
    }
    assert_int_equal(count_cached(0, 100000), 0);
}

TEST_F(rows_that_are_read_stay_longer)
{
    put_rows(0, 5000);
    for (uint32_t i = 5000; i < 100000; i += 5000) {
        assert_in_range(count_cached(0, 1000), 800, 1000);
        put_rows(i, i + 5000);
    }
    assert_in_range(count_cached(1000, 5000), 0, 500);
}

/* Any client can choose names that collide. These keys begin with the first 8 bytes of the hash's secret, which makes
 * the hash multiply by 0. */
TEST_F(rows_with_one_hash_replace_each_other)
{
    for (int i = 0; i < 80; i++) {
        const char *key = formatted("\xb8\xfe\x6c\x39\x23\xa4\x4b\xbe%08daaaaaaaaaaaaaaaa", i);
        assert_true(accepts(key, 32, ROW_CACHE_ROW_BYTES / 2));
    }
    assert_in_range(cache.depth, 1, 8);
}

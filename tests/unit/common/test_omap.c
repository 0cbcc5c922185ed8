/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the ordered map: order, overwriting, tombstones, and random work compared with a sorted array.
 */
#include "common/base/omap.h"
#include "tests/lib/asserts.h"

#define STEPS 40000u

static struct omap *map;
static uint8_t large[1u << 20];

static int setup(UNUSED void **state)
{
    map = omap_new();
    return map == NULL;
}

static int teardown(UNUSED void **state)
{
    omap_free(map);
    return 0;
}

FIXTURE(void, setup, teardown);

/* A `value` of NULL puts a tombstone. */
static void put(struct omap *to, const char *key, const char *value)
{
    omap_put(to, key, strlen(key), value, value != NULL ? strlen(value) : 0);
}

/* Returns the entries from `key` on as text. A tombstone has no `=`. Each entry must also be found by its key. */
static const char *entries_from(const char *key)
{
    const char *text = "";

    for (const struct omap_entry *entry = omap_seek(map, key, strlen(key)); entry != NULL;
         entry = omap_next(map, entry)) {
        assert_ptr_equal(omap_get(map, entry->key, entry->key_len), entry);
        assert_int_equal(entry->deleted, entry->value == NULL);
        text = formatted("%s%.*s%s ", text, (int)entry->key_len, entry->key,
                         entry->deleted ? ""
                                        : formatted("=%.*s", (int)entry->value_len, entry->value));
    }
    return text;
}

TEST_F(an_empty_map_has_nothing)
{
    assert_null(omap_get(map, "a", 1));
    assert_null(omap_seek(map, NULL, 0));
    omap_remove(map, "a", 1);
    assert_int_equal(omap_count(map), 0);
    assert_int_equal(omap_bytes(map), 0);
    omap_free(NULL);
}

TEST_F(a_prefix_sorts_before_its_longer_keys)
{
    put(map, "b", "3");
    put(map, "ab", "2");
    put(map, "a", "1");
    put(map, "", "0");
    put(map, "\xff", "4");
    assert_ptr_equal(omap_seek(map, NULL, 0), omap_get(map, "", 0));
    assert_string_equal(entries_from(""), "=0 a=1 ab=2 b=3 \xff=4 ");
    assert_string_equal(entries_from("a"), "a=1 ab=2 b=3 \xff=4 ");
    assert_string_equal(entries_from("aa"), "ab=2 b=3 \xff=4 ");
    assert_string_equal(entries_from("\xff\x01"), "");
}

TEST_F(a_tombstone_is_an_entry_and_differs_from_an_empty_value)
{
    put(map, "gone", NULL);
    put(map, "empty", "");
    assert_string_equal(entries_from(""), "empty= gone ");
    put(map, "gone", "back");
    put(map, "empty", NULL);
    assert_string_equal(entries_from(""), "empty gone=back ");
    assert_int_equal(omap_count(map), 2);
}

TEST_F(a_value_may_be_overwritten_by_a_part_of_itself)
{
    put(map, "k", "abcdef");
    const struct omap_entry *entry = omap_get(map, "k", 1);
    omap_put(map, entry->key, 1, entry->value + 2, 4);
    assert_string_equal(entries_from(""), "k=cdef ");
}

TEST_F(the_memory_of_a_large_value_is_released)
{
    omap_put(map, "k", 1, large, sizeof(large));
    assert_true(omap_bytes(map) > sizeof(large));
    put(map, "k", "small");
    assert_true(omap_bytes(map) < 4096);
    assert_string_equal(entries_from(""), "k=small ");
    omap_put(map, "k", 1, large, sizeof(large));
    omap_remove(map, "k", 1);
    assert_true(omap_bytes(map) < 4096);
}

TEST_F(a_map_takes_all_entries_of_another_one)
{
    struct omap *from = omap_new();

    put(map, "a", "old");
    put(map, "b", "old");
    put(map, "c", "old");
    put(from, "b", "newer");
    put(from, "c", NULL);
    put(from, "d", "new");
    omap_take(map, from);
    assert_int_equal(omap_count(from), 0);
    assert_int_equal(omap_bytes(from), 0);
    omap_free(from);
    assert_int_equal(omap_count(map), 4);
    assert_string_equal(entries_from(""), "a=old b=newer c d=new ");
    for (const char *key = "abcd"; *key != '\0'; key++) {
        omap_remove(map, key, 1);
    }
    assert_int_equal(omap_count(map), 0);
}

/* ---- the model ---- */

/* The model has all keys of one, two or four bytes from 0 to 3, in their order. So some keys are prefixes of others. */
static struct row {
    uint8_t key[4];
    size_t key_len;
    bool present;
    bool deleted;
    uint8_t value[64];
    size_t value_len;
} rows[4 + 4 * 4 + 4 * 4 * 4 * 4];

static void make_rows(void)
{
    size_t count = 0;

    for (unsigned i = 0; i < 256; i++) {
        for (size_t len = i % 64 == 0 ? 1 : i % 16 == 0 ? 2 : 4; len <= 4; len *= 2) {
            rows[count++] =
                (struct row){.key = {i >> 6 & 3, i >> 4 & 3, i >> 2 & 3, i & 3}, .key_len = len};
        }
    }
}

/* Compares the map with the model from one row on. Returns the number of entries. */
static size_t compare_from(const struct row *row)
{
    const struct omap_entry *entry = omap_seek(map, row->key, row->key_len);
    size_t count = 0;

    for (; row < rows + COUNT(rows); row++) {
        if (row->present) {
            assert_int_equal(entry->key_len, row->key_len);
            assert_memory_equal(entry->key, row->key, row->key_len);
            assert_int_equal(entry->deleted, row->deleted);
            assert_int_equal(entry->value_len, row->value_len);
            assert_memory_equal(entry->value, row->value, row->value_len);
            entry = omap_next(map, entry);
            count++;
        }
    }
    assert_null(entry);
    return count;
}

TEST_F(random_work_equals_a_sorted_array)
{
    unsigned seed = test_seed(20260131);

    make_rows();
    for (unsigned step = 0; step < STEPS; step++) {
        struct row *row = &rows[(size_t)rand_r(&seed) % COUNT(rows)];
        int kind = rand_r(&seed) % 8;
        row->present = kind >= 3;
        row->deleted = kind == 3;
        row->value_len = row->deleted ? 0 : (size_t)rand_r(&seed) % sizeof(row->value);
        memset(row->value, rand_r(&seed), sizeof(row->value));
        if (row->present) {
            omap_put(map, row->key, row->key_len, row->deleted ? NULL : row->value, row->value_len);
        } else {
            omap_remove(map, row->key, row->key_len);
        }
        assert_int_equal(omap_get(map, row->key, row->key_len) != NULL, row->present);
        if (step % 64 == 0) {
            compare_from(&rows[(size_t)rand_r(&seed) % COUNT(rows)]);
        }
    }
    assert_int_equal(omap_count(map), compare_from(&rows[0]));
    for (size_t i = 0; i < COUNT(rows); i++) {
        omap_remove(map, rows[i].key, rows[i].key_len);
    }
    assert_int_equal(omap_count(map), 0);
}

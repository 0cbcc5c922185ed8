/* SPDX-License-Identifier: Apache-2.0
 *
 * Random work on the store equals the same work on a plain ordered map. After kill -9 the store is at the end of some
 * entry, with all of that entry and nothing of the next.
 */
#include <unistd.h>

#include "tests/lib/asserts.h"
#include "tests/lib/emulator.h"
#include "tests/lib/store_fixture.h"

#define STEPS             6000u
#define LARGE_ROWS        50000u
#define KILLS             6u
#define CHANGES_PER_ENTRY 5u
#define COUNTER           "counter" /* the row with the number of the last entry */

static struct store_fixture local;
static struct omap *model;

static int setup(UNUSED void **state)
{
    store_fixture_init(&local);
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

/* Compares one random row and one random scan with the model. */
static void compare_somewhere(unsigned *seed)
{
    uint8_t key[STORE_FIXTURE_KEY_BYTES];
    size_t len = store_fixture_key(seed, key);
    size_t count_max = rand_r(seed) % 2 == 0 ? SIZE_MAX : 1 + (size_t)rand_r(seed) % 5;
    const struct omap_entry *entry = omap_get(model, key, len);

    assert_int_equal(local.kv.get(local.kv.context, key, len, &local.value), entry != NULL);
    if (entry != NULL) {
        assert_int_equal(local.value.len, entry->value_len);
        assert_memory_equal(local.value.data, entry->value, entry->value_len);
    }
    store_fixture_check_scan(&local, model, key, len, (size_t)rand_r(seed) % (len + 1), count_max);
}

TEST_F(random_work_equals_a_plain_map)
{
    unsigned seed = test_seed(31415);
    uint64_t log_bytes = 0;

    store_fixture_open(&local);
    for (unsigned step = 1; step <= STEPS; step++) {
        store_fixture_change(&local, model, &seed);
        compare_somewhere(&seed);
        log_bytes += (unsigned)rand_r(&seed) % MIB;
        if (rand_r(&seed) % 4 == 0) {
            store_poll(local.store, 0, log_bytes);
        }
        if (step % (STEPS / 4) == 0) {
            store_fixture_reopen(&local);
            store_fixture_check(&local, model);
        }
    }
}

/* Most rows of a large store are only in its tables, and each removal must find out whether it covers one. */
TEST_F(rows_that_come_and_go_in_a_large_store_equal_a_plain_map)
{
    unsigned seed = test_seed(31415);

    store_fixture_open(&local);
    for (unsigned step = 1; step <= 2 * LARGE_ROWS; step++) {
        unsigned row = (unsigned)rand_r(&seed) % LARGE_ROWS;
        local.kv.put(local.kv.context, &row, sizeof(row), &step, sizeof(step));
        omap_put(model, &row, sizeof(row), &step, sizeof(step));
        if (rand_r(&seed) % 3 == 0) {
            local.kv.remove(local.kv.context, &row, sizeof(row));
            omap_remove(model, &row, sizeof(row));
        }
        store_poll(local.store, 0, (uint64_t)step * (STORE_FLUSH_BYTES / 10000));
        if (step % (LARGE_ROWS / 2) == 0) {
            store_fixture_check(&local, model);
            store_fixture_reopen(&local);
        }
    }
    store_fixture_check(&local, model);
}

/* The store replaces its iterator in the middle of a long scan. */
TEST_F(a_long_scan_returns_each_row_once)
{
    store_fixture_open(&local);
    for (uint32_t row = 0; row < 1000; row++) {
        local.kv.put(local.kv.context, &row, sizeof(row), "v", 1);
        omap_put(model, &row, sizeof(row), "v", 1);
    }
    store_fixture_reopen(&local);
    store_fixture_check(&local, model);
}

/* Applies entry `number` to the store or to the model. Its changes follow from `base` and `number`. */
static void apply_entry(struct store_fixture *store, struct omap *map, unsigned base,
                        unsigned number)
{
    const char *counter = formatted("%u", number);

    for (unsigned i = 0; i < CHANGES_PER_ENTRY; i++) {
        unsigned seed = base ^ (number * CHANGES_PER_ENTRY + i) * 2654435761u;
        store_fixture_change(store, map, &seed);
    }
    if (store != NULL) {
        store_fixture_put(store, COUNTER, counter);
    } else {
        omap_put(map, COUNTER, strlen(COUNTER), counter, strlen(counter));
    }
}

/* Parses a number. Returns 0 if `text` is NULL. */
static unsigned number_of(const char *text)
{
    uint64_t number = 0;

    CHECK(text == NULL || parse_u64(text, 0, UINT32_MAX, &number) == ERR_OK);
    return (unsigned)number;
}

/* The child applies entries until it is killed, and writes a byte to stdout for each. */
static int write_until_killed(const char *dir, unsigned base)
{
    store_fixture_init_at(&local, dir);
    store_fixture_open(&local);
    unsigned number = number_of(store_fixture_get(&local, COUNTER));
    for (uint64_t iteration = 1;; iteration++) {
        /* A map has about ten entries. Half of these maps have a large value, and the others become tables. */
        uint64_t log_bytes = iteration * (STORE_FLUSH_BYTES / 10);
        apply_entry(&local, NULL, base, ++number);
        store_poll(local.store, 0, log_bytes);
        /* Let the disk keep up. A kill mostly hits while the store writes. */
        while (iteration % 10 == 0 && store_is_writing(local.store)) {
            store_fixture_wait(&local);
            store_poll(local.store, 0, log_bytes);
        }
        if (write(STDOUT_FILENO, "x", 1) != 1) {
            return 1;
        }
    }
}

TEST_F(after_a_kill_the_store_is_at_the_end_of_an_entry)
{
    unsigned seed = test_seed(31415);
    unsigned base = (unsigned)rand_r(&seed);
    unsigned modeled = 0;

    skip_if_emulated();
    for (unsigned round = 0; round < KILLS; round++) {
        unsigned entries = 30 + (unsigned)rand_r(&seed) % 300;
        store_fixture_kill(&local, store_fixture_spawn(&local, formatted("%u", base), entries));
        store_fixture_open(&local);
        unsigned last = number_of(store_fixture_get(&local, COUNTER));
        printf("# killed at entry %u\n", last);
        assert_true(last >= modeled); /* A flushed entry is never lost again. */
        while (modeled < last) {
            apply_entry(NULL, model, base, ++modeled);
        }
        store_fixture_check(&local, model);
        store_fixture_close(&local);
    }
    assert_true(modeled > 0); /* The kills have left something to compare. */
}

/* With arguments, this program is the child of store_fixture_spawn. */
int main(int argc, char **argv)
{
    return argc == 3 ? write_until_killed(argv[1], number_of(argv[2])) : test_run_all(NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of checkpoints, and of which rows are durable. A checkpoint holds the rows of the moment when it began,
 * whatever is applied meanwhile.
 */
#include "tests/lib/store_fixture.h"
#include "tests/lib/temp_dir.h"

#define ROUNDS 50u
#define ITERATIONS_MAX \
    20u /* More iterations during one checkpoint would only use up the processor. */

static struct store_fixture local;
static struct omap *model;
static struct omap *model_then; /* the model when the last checkpoint began */
static unsigned seed;

static int setup(UNUSED void **state)
{
    temp_dir_make();
    store_fixture_init_at(&local, temp_path("store"));
    store_fixture_open(&local);
    model = omap_new();
    seed = 1;
    return 0;
}

static int teardown(UNUSED void **state)
{
    store_fixture_done(&local);
    test_dir_remove(temp_dir);
    omap_free(model);
    return 0;
}

FIXTURE(void, setup, teardown);

static unsigned below(unsigned limit)
{
    return (unsigned)rand_r(&seed) % limit;
}

static void change(unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        store_fixture_change(&local, model, &seed);
    }
}

static void start_checkpoint(const char *name)
{
    omap_free(model_then);
    model_then = store_fixture_copy(model);
    assert_ok(store_checkpoint_start(local.store, temp_path(name)));
}

static enum err wait_for_checkpoint(void)
{
    enum err err = ERR_INTERNAL;

    while (!store_checkpoint_poll(local.store, &err)) {
        store_fixture_wait(&local);
    }
    return err;
}

/* Checks that the store holds the current rows, and that the directory `copy` holds the rows from the start of the
 * checkpoint. Then removes that directory. */
static void expect_checkpoint(void)
{
    struct store_fixture copy;

    store_fixture_init_at(&copy, temp_path("copy"));
    store_fixture_open(&copy);
    store_fixture_check(&copy, model_then);
    store_fixture_done(&copy);
    store_fixture_check(&local, model);
}

TEST_F(a_checkpoint_holds_the_rows_of_the_moment_when_it_began)
{
    unsigned iterations = 0;
    uint64_t log_bytes = 0;

    seed = test_seed(27182);
    for (unsigned round = 0; round < ROUNDS; round++) {
        enum err err = ERR_INTERNAL;
        /* Random changes and polls vary the state at the start of the checkpoint: a frozen overlay may be being written
         * or already released, and the active overlay may be empty. */
        for (unsigned i = below(40); i > 0; i--) {
            change(below(20));
            log_bytes += below(STORE_FLUSH_BYTES / 2);
            store_poll(local.store, 0, log_bytes);
        }
        change(below(3) * 10);
        start_checkpoint("copy");
        for (unsigned i = 0; i < ITERATIONS_MAX && !store_checkpoint_poll(local.store, &err); i++) {
            change(5);
            iterations++;
            log_bytes += MIB;
            store_poll(local.store, 0, log_bytes);
            store_fixture_check(&local, model);
        }
        assert_ok(err != ERR_INTERNAL ? err : wait_for_checkpoint());
        change(5);
        expect_checkpoint();
    }
    assert_true(iterations > ROUNDS); /* Rows did change while checkpoints were made. */
}

TEST_F(a_checkpoint_waits_for_an_overlay_that_is_being_written)
{
    change(50);
    store_fixture_freeze(&local);
    change(50);
    start_checkpoint("copy");
    change(50); /* Now there may be three overlays. */
    store_fixture_check(&local, model);
    assert_ok(wait_for_checkpoint());
    expect_checkpoint();
}

TEST_F(a_checkpoint_of_an_empty_store_is_an_empty_store)
{
    start_checkpoint("copy");
    assert_ok(wait_for_checkpoint());
    expect_checkpoint();
}

TEST_F(only_one_checkpoint_is_made_at_a_time)
{
    for (int i = 0; i < 2; i++) {
        assert_false(store_checkpoint_poll(local.store, &(enum err){ERR_OK}));
        change(5);
        start_checkpoint("copy");
        assert_int_equal(store_checkpoint_start(local.store, temp_path("another")), ERR_BUSY);
        assert_ok(wait_for_checkpoint());
        expect_checkpoint();
    }
}

TEST_F(a_checkpoint_that_fails_neither_removes_nor_leaves_files)
{
    temp_mkdir("copy");
    temp_write("copy/older", "");
    change(5);
    start_checkpoint("copy");
    assert_int_equal(wait_for_checkpoint(), ERR_EXISTS);
    assert_true(temp_exists("copy/older"));
    start_checkpoint("missing/copy");
    change(5);
    assert_int_equal(wait_for_checkpoint(), ERR_IO);
    assert_false(temp_exists("missing"));
    store_fixture_check(&local, model);
    store_fixture_reopen(&local);
    store_fixture_check(&local, model);
}

/* The values lie in blob files, and are rewritten until old files are garbage. */
TEST_F(large_rows_that_are_rewritten_are_whole_in_a_checkpoint)
{
    static char value[16 * KIB];
    enum err err = ERR_OK;

    for (int round = 0; round < 8; round++) {
        for (int i = 0; i < 100; i++) {
            const char *key = formatted("large-%d", i);
            memset(value, 'a' + (round + i) % 26, sizeof(value) - 1);
            store_fixture_put(&local, key, value);
            omap_put(model, key, strlen(key), value, strlen(value));
        }
        start_checkpoint("copy");
        while (!store_checkpoint_poll(local.store, &err)) {
            store_fixture_wait(&local);
        }
        assert_ok(err);
        expect_checkpoint();
    }
}

TEST_F(files_of_an_ended_process_do_not_block_a_checkpoint)
{
    temp_mkdir("copy.tmp");
    temp_write("copy.tmp/CURRENT", "");
    change(20);
    start_checkpoint("copy");
    assert_ok(wait_for_checkpoint());
    assert_false(temp_exists("copy.tmp/CURRENT"));
    expect_checkpoint();
}

TEST_F(closing_in_the_middle_of_a_checkpoint_loses_no_row)
{
    for (unsigned round = 0; round < 10; round++) {
        change(20);
        store_poll(local.store, 0, 0);
        if (round % 2 == 0) {
            store_poll(local.store, 0, STORE_FLUSH_BYTES);
        }
        change(20);
        start_checkpoint(formatted("copy%u", round));
        change(20);
        store_fixture_reopen(&local);
        store_fixture_check(&local, model);
    }
}

static const char *persisted(const char *key)
{
    buffer_clear(&local.value);
    if (!store_get_persisted(local.store, key, strlen(key), &local.value)) {
        return "missing";
    }
    return formatted("%.*s", (int)local.value.len, local.value.data);
}

static void move_to_memtable(void)
{
    static const uint8_t large[OVERLAY_LARGE_BYTES];

    local.kv.put(local.kv.context, "large", 5, large, sizeof(large));
    store_poll(local.store, 0, 0);
    while (store_is_writing(local.store)) {
        store_fixture_wait(&local);
        store_poll(local.store, 0, 0);
    }
}

TEST_F(persisted_rows_are_those_of_the_last_flush)
{
    store_fixture_put(&local, "applied", "1");
    assert_string_equal(persisted("applied"), "missing");
    move_to_memtable();
    assert_string_equal(store_fixture_get(&local, "applied"), "1");
    assert_string_equal(persisted("applied"), "missing"); /* The row is only in a memtable. */
    start_checkpoint("copy");
    assert_ok(wait_for_checkpoint());
    assert_string_equal(persisted("applied"), "1");
    store_fixture_put(&local, "applied", "2");
    move_to_memtable();
    assert_string_equal(persisted("applied"), "1");
    store_fixture_reopen(&local);
    assert_string_equal(persisted("applied"), "2");
}

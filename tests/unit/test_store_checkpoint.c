/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of checkpoints, and of which rows are durable. A checkpoint holds the rows of the moment when it began,
 * whatever is applied meanwhile.
 */
#include <dirent.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/limits.h"
#include "common/parse.h"
#include "tests/lib/files.h"
#include "tests/lib/store_fixture.h"
#include "tests/lib/test.h"

#define ROUNDS    50u
#define TURNS_MAX 20u /* turns of the loop during one checkpoint */

struct fixture {
    struct store_fixture local;
    struct omap *model;
    char folder[96]; /* the checkpoint's folder */
    uint64_t now_ms;
    unsigned seed;
};

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));

    assert_non_null(fixture);
    store_fixture_init(&fixture->local);
    store_fixture_open(&fixture->local);
    fixture->model = omap_new();
    assert_non_null(fixture->model);
    (void)snprintf(fixture->folder, sizeof(fixture->folder), "%s.checkpoint",
                   fixture->local.folder);
    fixture->seed = 1;
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    if (access(fixture->folder, F_OK) == 0) {
        test_folder_remove(fixture->folder);
    }
    store_fixture_done(&fixture->local);
    omap_free(fixture->model);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static void change(struct fixture *fixture, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        store_fixture_change(&fixture->local, fixture->model, &fixture->seed);
    }
}

/* Waits for the end of the checkpoint. */
static enum err wait_for_checkpoint(struct fixture *fixture)
{
    enum err err = ERR_INTERNAL;

    while (!store_checkpoint_poll(fixture->local.store, &err)) {
        store_fixture_wait(&fixture->local);
    }
    return err;
}

/* Opens the checkpoint as a store and compares it. */
static void check_checkpoint(struct fixture *fixture, const struct omap *model)
{
    struct store_fixture copy;

    store_fixture_init_at(&copy, fixture->folder);
    store_fixture_open(&copy);
    store_fixture_check(&copy, model);
    store_fixture_close(&copy);
    store_fixture_done(&copy);
}

TEST_F(checkpoint_holds_the_rows_of_its_moment)
{
    const char *given = getenv("SEED");
    uint64_t seed = 27182;
    unsigned beside = 0;

    if (given != NULL) {
        assert_int_equal(parse_u64(given, 0, UINT32_MAX, &seed), ERR_OK);
    }
    printf("# seed %u\n", (unsigned)seed);
    fixture->seed = (unsigned)seed;
    for (unsigned round = 0; round < ROUNDS; round++) {
        enum err err = ERR_OK;
        /* An overlay may be in flight, released or not, and the active one may be empty. */
        unsigned before = (unsigned)rand_r(&fixture->seed) % 40;
        for (unsigned i = 0; i < before; i++) {
            change(fixture, (unsigned)rand_r(&fixture->seed) % 20);
            fixture->now_ms += (unsigned)rand_r(&fixture->seed) % OVERLAY_FREEZE_MS;
            store_poll(fixture->local.store, fixture->now_ms, 0);
        }
        change(fixture, (unsigned)rand_r(&fixture->seed) % 3 * 10);
        struct omap *then = store_fixture_copy(fixture->model);
        assert_int_equal(store_checkpoint_start(fixture->local.store, fixture->folder), ERR_OK);
        for (unsigned turn = 0; !store_checkpoint_poll(fixture->local.store, &err); turn++) {
            if (turn >= TURNS_MAX) { /* a slow disk is no reason to use up the processor */
                store_fixture_wait(&fixture->local);
                continue;
            }
            change(fixture, 5);
            beside++;
            fixture->now_ms += 20;
            store_poll(fixture->local.store, fixture->now_ms, beside * MIB);
            store_fixture_check(&fixture->local, fixture->model);
        }
        assert_int_equal(err, ERR_OK);
        change(fixture, 5);
        check_checkpoint(fixture, then);
        omap_free(then);
        store_fixture_check(&fixture->local, fixture->model);
    }
    assert_true(beside > ROUNDS); /* rows did change while checkpoints were made */
}

TEST_F(checkpoint_waits_behind_an_overlay_on_its_way)
{
    struct store *store = fixture->local.store;
    struct omap *then = NULL;

    change(fixture, 50);
    store_poll(store, 0, 0);
    store_poll(store, OVERLAY_FREEZE_MS, 0); /* the rows are being written */
    change(fixture, 50);
    then = store_fixture_copy(fixture->model);
    assert_int_equal(store_checkpoint_start(store, fixture->folder), ERR_OK);
    change(fixture, 50); /* now there may be three maps */
    store_fixture_check(&fixture->local, fixture->model);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_OK);
    store_fixture_check(&fixture->local, fixture->model);
    check_checkpoint(fixture, then);
    omap_free(then);
}

TEST_F(checkpoint_of_an_empty_store_is_an_empty_store)
{
    assert_int_equal(store_checkpoint_start(fixture->local.store, fixture->folder), ERR_OK);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_OK);
    check_checkpoint(fixture, fixture->model);
}

TEST_F(only_one_checkpoint_is_made_at_a_time)
{
    struct store *store = fixture->local.store;
    enum err err = ERR_INTERNAL;

    assert_false(store_checkpoint_poll(store, &err));
    change(fixture, 5);
    assert_int_equal(store_checkpoint_start(store, fixture->folder), ERR_OK);
    assert_int_equal(store_checkpoint_start(store, "/tmp/another"), ERR_BUSY);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_OK);
    assert_false(store_checkpoint_poll(store, &err));
    test_folder_remove(fixture->folder);
    change(fixture, 5);
    assert_int_equal(store_checkpoint_start(store, fixture->folder), ERR_OK);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_OK);
    check_checkpoint(fixture, fixture->model);
}

TEST_F(checkpoint_that_fails_leaves_nothing)
{
    struct store *store = fixture->local.store;
    char path[128];
    FILE *file = NULL;

    /* The checkpoint must not remove a folder that was already there. */
    assert_int_equal(mkdir(fixture->folder, 0700), 0);
    (void)snprintf(path, sizeof(path), "%s/kept", fixture->folder);
    file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fclose(file), 0);
    change(fixture, 5);
    assert_int_equal(store_checkpoint_start(store, fixture->folder), ERR_OK);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_EXISTS);
    assert_int_equal(access(path, F_OK), 0);
    (void)snprintf(path, sizeof(path), "%s/missing/checkpoint", fixture->folder);
    assert_int_equal(store_checkpoint_start(store, path), ERR_OK);
    change(fixture, 5);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_IO);
    (void)snprintf(path, sizeof(path), "%s/missing", fixture->folder);
    assert_int_not_equal(access(path, F_OK), 0);
    store_fixture_check(&fixture->local, fixture->model);
    store_fixture_close(&fixture->local);
    store_fixture_open(&fixture->local);
    store_fixture_check(&fixture->local, fixture->model);
}

/* Values that lie in blob files, rewritten until old files are garbage, while checkpoints are made. */
TEST_F(large_rows_that_are_rewritten_are_whole_in_a_checkpoint)
{
    static char value[16 * KIB];
    struct store *store = fixture->local.store;
    enum err err = ERR_OK;

    for (unsigned round = 0; round < 8; round++) {
        for (unsigned i = 0; i < 100; i++) {
            char key[16];
            (void)snprintf(key, sizeof(key), "large-%u", i);
            memset(value, 'a' + (int)((round + i) % 26), sizeof(value) - 1);
            store_fixture_put(&fixture->local, key, value);
            assert_int_equal(omap_put(fixture->model, key, strlen(key), value, sizeof(value) - 1),
                             ERR_OK);
        }
        struct omap *then = store_fixture_copy(fixture->model);
        assert_int_equal(store_checkpoint_start(store, fixture->folder), ERR_OK);
        while (!store_checkpoint_poll(store, &err)) {
            fixture->now_ms += OVERLAY_FREEZE_MS;
            store_poll(store, fixture->now_ms, 0);
            store_fixture_wait(&fixture->local);
        }
        assert_int_equal(err, ERR_OK);
        check_checkpoint(fixture, then);
        omap_free(then);
    }
    store_fixture_check(&fixture->local, fixture->model);
}

TEST_F(files_of_an_ended_process_do_not_block_a_checkpoint)
{
    char path[128];
    FILE *file = NULL;

    (void)snprintf(path, sizeof(path), "%s.tmp", fixture->folder);
    assert_int_equal(mkdir(path, 0700), 0);
    (void)snprintf(path, sizeof(path), "%s.tmp/CURRENT", fixture->folder);
    file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fclose(file), 0);
    change(fixture, 20);
    assert_int_equal(store_checkpoint_start(fixture->local.store, fixture->folder), ERR_OK);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_OK);
    assert_int_not_equal(access(path, F_OK), 0);
    check_checkpoint(fixture, fixture->model);
}

TEST_F(close_in_the_middle_of_a_checkpoint_loses_no_row)
{
    for (unsigned round = 0; round < 10; round++) {
        change(fixture, 20);
        store_poll(fixture->local.store, 0, 0);
        if (round % 2 == 0) {
            store_poll(fixture->local.store, OVERLAY_FREEZE_MS, 0);
        }
        change(fixture, 20);
        assert_int_equal(store_checkpoint_start(fixture->local.store, fixture->folder), ERR_OK);
        change(fixture, 20);
        store_fixture_close(&fixture->local);
        store_fixture_open(&fixture->local);
        store_fixture_check(&fixture->local, fixture->model);
        if (access(fixture->folder, F_OK) == 0) {
            test_folder_remove(fixture->folder);
        }
    }
}

static bool has_persisted(struct fixture *fixture, const char *key, const char *expected)
{
    struct buffer value = {.data = NULL};
    bool found = store_get_persisted(fixture->local.store, key, strlen(key), &value);

    if (found) {
        assert_int_equal(value.len, strlen(expected));
        assert_memory_equal(value.data, expected, value.len);
    }
    buffer_done(&value);
    return found;
}

TEST_F(persisted_rows_are_those_of_the_last_flush)
{
    struct store_fixture *local = &fixture->local;

    store_fixture_put(local, "applied", "1");
    assert_false(has_persisted(fixture, "applied", ""));
    store_fixture_drain(local, &fixture->now_ms);
    assert_string_equal(store_fixture_get(local, "applied"), "1");
    assert_false(has_persisted(fixture, "applied", "")); /* the row is only in a memtable */
    assert_int_equal(store_checkpoint_start(local->store, fixture->folder), ERR_OK);
    assert_int_equal(wait_for_checkpoint(fixture), ERR_OK);
    assert_true(has_persisted(fixture, "applied", "1")); /* a checkpoint flushes */
    store_fixture_put(local, "applied", "2");
    store_fixture_drain(local, &fixture->now_ms);
    assert_true(has_persisted(fixture, "applied", "1"));
    store_fixture_close(local);
    store_fixture_open(local);
    assert_true(has_persisted(fixture, "applied", "2"));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/saver.h with a real store: clients that leave, and those that come after them.
 */
#include "server/host/saver.h"

#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/store_fixture.h"
#include "tests/lib/test.h"

#define LONG_MS   3600000u
#define SILENT_MS 2000u

struct fixture {
    struct store_fixture local;
    uv_loop_t loop;
    struct saver *saver;
    uv_sem_t hold; /* blocks the only thread of libuv's pool */
};

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    struct kv kv;

    assert_non_null(fixture);
    assert_int_equal(setenv("UV_THREADPOOL_SIZE", "1", 1), 0);
    assert_int_equal(uv_loop_init(&fixture->loop), 0);
    assert_int_equal(uv_sem_init(&fixture->hold, 0), 0);
    store_fixture_init(&fixture->local);
    store_fixture_open(&fixture->local);
    kv = store_kv(fixture->local.store);
    kv.put(kv.context, "key", 3, "value", 5);
    fixture->saver = saver_new(&fixture->loop, fixture->local.store, fixture->local.folder);
    assert_non_null(fixture->saver);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;

    saver_free(fixture->saver);
    store_fixture_done(&fixture->local);
    assert_int_equal(uv_loop_close(&fixture->loop), 0);
    uv_sem_destroy(&fixture->hold);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

static enum err ask(struct fixture *fixture, uint64_t id, bool begin, bool taken,
                    bool *out_is_ready)
{
    struct save_state now = {.is_ready = false};
    enum err err = ERR_OK;

    err =
        saver_ask(fixture->saver, WIRE(Save, save, .id = id, .begin = begin, .taken = taken), &now);
    *out_is_ready = now.is_ready;
    return err;
}

/* Begins a save and advances it to the point where it writes. */
static void begin(struct fixture *fixture, uint64_t id)
{
    bool is_ready = false;
    enum err err = ERR_OK;

    assert_int_equal(ask(fixture, id, /* begin */ true, /* taken */ false, &is_ready), ERR_OK);
    while (!store_checkpoint_poll(fixture->local.store, &err)) {
        store_fixture_wait(&fixture->local);
    }
    assert_true(saver_checkpointed(fixture->saver, err));
}

static void hold(uv_work_t *work)
{
    struct fixture *fixture = work->data;

    uv_sem_wait(&fixture->hold);
}

static void held(uv_work_t *work, int status)
{
    (void)work;
    assert_int_equal(status, 0);
}

TEST_F(a_client_that_comes_back_too_late_leaves_the_next_one_its_snapshot)
{
    uv_work_t work = {.data = fixture};
    bool is_ready = false;

    assert_int_equal(uv_queue_work(&fixture->loop, &work, hold, held), 0);
    begin(fixture, 1);
    saver_turn(fixture->saver, clock_monotonic_ms() + LONG_MS);
    uv_sem_post(&fixture->hold);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(fixture, 1, /* begin */ false, /* taken */ false, &is_ready),
                     ERR_CANCELED);

    begin(fixture, 2);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(fixture, 2, /* begin */ false, /* taken */ false, &is_ready), ERR_OK);
    assert_true(is_ready);
    assert_int_equal(ask(fixture, 2, /* begin */ false, /* taken */ true, &is_ready), ERR_OK);
}

TEST_F(a_client_need_not_wait_for_one_that_was_killed)
{
    uv_work_t work = {.data = fixture};
    bool is_ready = false;
    enum err err = ERR_OK;

    assert_int_equal(uv_queue_work(&fixture->loop, &work, hold, held), 0);
    begin(fixture, 1);
    assert_int_equal(ask(fixture, 2, /* begin */ true, /* taken */ false, &is_ready), ERR_BUSY);
    saver_turn(fixture->saver, clock_monotonic_ms() + SILENT_MS);
    assert_int_equal(ask(fixture, 2, /* begin */ true, /* taken */ false, &is_ready), ERR_OK);
    uv_sem_post(&fixture->hold);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT); /* the first client's work ends */
    while (!store_checkpoint_poll(fixture->local.store, &err)) {
        store_fixture_wait(&fixture->local);
    }
    assert_true(saver_checkpointed(fixture->saver, err));
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(fixture, 2, /* begin */ false, /* taken */ false, &is_ready), ERR_OK);
    assert_true(is_ready);
    assert_int_equal(ask(fixture, 1, /* begin */ false, /* taken */ true, &is_ready), ERR_OK);
    assert_int_equal(ask(fixture, 2, /* begin */ false, /* taken */ true, &is_ready), ERR_OK);
}

TEST_F(a_replica_that_ends_begins_no_other_snapshot)
{
    uv_work_t work = {.data = fixture};
    bool is_ready = false;

    assert_int_equal(uv_queue_work(&fixture->loop, &work, hold, held), 0);
    begin(fixture, 1);
    saver_turn(fixture->saver, clock_monotonic_ms() + SILENT_MS);
    assert_int_equal(ask(fixture, 2, /* begin */ true, /* taken */ false, &is_ready), ERR_OK);
    saver_stop(fixture->saver);
    uv_sem_post(&fixture->hold);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(fixture, 2, /* begin */ false, /* taken */ false, &is_ready),
                     ERR_CANCELED);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/saver.h with a real store: clients that leave, and those that come after them.
 */
#include "server/host/saver.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/store_fixture.h"

#define LONG_MS   3600000u
#define SILENT_MS 2000u

struct state {
    struct store_fixture fixture;
    uv_loop_t loop;
    struct saver *saver;
    uv_sem_t hold; /* blocks the only thread of libuv's pool */
};

static int setup(void **out)
{
    struct state *state = calloc(1, sizeof(*state));
    struct kv kv;

    assert_non_null(state);
    assert_int_equal(setenv("UV_THREADPOOL_SIZE", "1", 1), 0);
    assert_int_equal(uv_loop_init(&state->loop), 0);
    assert_int_equal(uv_sem_init(&state->hold, 0), 0);
    store_fixture_init(&state->fixture);
    store_fixture_open(&state->fixture);
    kv = store_kv(state->fixture.store);
    kv.put(kv.context, "key", 3, "value", 5);
    state->saver = saver_new(&state->loop, state->fixture.store, state->fixture.folder);
    assert_non_null(state->saver);
    *out = state;
    return 0;
}

static int teardown(void **out)
{
    struct state *state = *out;

    saver_free(state->saver);
    store_fixture_done(&state->fixture);
    assert_int_equal(uv_loop_close(&state->loop), 0);
    uv_sem_destroy(&state->hold);
    free(state);
    return 0;
}

static enum err ask(struct state *state, uint64_t id, bool begin, bool taken, bool *out_is_ready)
{
    struct save_state now = {.is_ready = false};
    enum err err = ERR_OK;

    err = saver_ask(state->saver, WIRE(Save, save, .id = id, .begin = begin, .taken = taken), &now);
    *out_is_ready = now.is_ready;
    return err;
}

/* Begins a save and advances it to the point where it writes. */
static void begin(struct state *state, uint64_t id)
{
    bool is_ready = false;
    enum err err = ERR_OK;

    assert_int_equal(ask(state, id, /* begin */ true, /* taken */ false, &is_ready), ERR_OK);
    while (!store_checkpoint_poll(state->fixture.store, &err)) {
        store_fixture_wait(&state->fixture);
    }
    assert_true(saver_checkpointed(state->saver, err));
}

static void hold(uv_work_t *work)
{
    struct state *state = work->data;

    uv_sem_wait(&state->hold);
}

static void held(uv_work_t *work, int status)
{
    (void)work;
    assert_int_equal(status, 0);
}

static void a_client_that_comes_back_too_late_leaves_the_next_one_its_snapshot(void **arg)
{
    struct state *state = *arg;
    uv_work_t work = {.data = state};
    bool is_ready = false;

    assert_int_equal(uv_queue_work(&state->loop, &work, hold, held), 0);
    begin(state, 1);
    saver_turn(state->saver, clock_monotonic_ms() + LONG_MS);
    uv_sem_post(&state->hold);
    (void)uv_run(&state->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(state, 1, /* begin */ false, /* taken */ false, &is_ready), ERR_CANCELED);

    begin(state, 2);
    (void)uv_run(&state->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(state, 2, /* begin */ false, /* taken */ false, &is_ready), ERR_OK);
    assert_true(is_ready);
    assert_int_equal(ask(state, 2, /* begin */ false, /* taken */ true, &is_ready), ERR_OK);
}

static void who_comes_after_a_client_that_was_killed_need_not_wait(void **arg)
{
    struct state *state = *arg;
    uv_work_t work = {.data = state};
    bool is_ready = false;
    enum err err = ERR_OK;

    assert_int_equal(uv_queue_work(&state->loop, &work, hold, held), 0);
    begin(state, 1);
    assert_int_equal(ask(state, 2, /* begin */ true, /* taken */ false, &is_ready), ERR_BUSY);
    saver_turn(state->saver, clock_monotonic_ms() + SILENT_MS);
    assert_int_equal(ask(state, 2, /* begin */ true, /* taken */ false, &is_ready), ERR_OK);
    uv_sem_post(&state->hold);
    (void)uv_run(&state->loop, UV_RUN_DEFAULT); /* the first client's work ends */
    while (!store_checkpoint_poll(state->fixture.store, &err)) {
        store_fixture_wait(&state->fixture);
    }
    assert_true(saver_checkpointed(state->saver, err));
    (void)uv_run(&state->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(state, 2, /* begin */ false, /* taken */ false, &is_ready), ERR_OK);
    assert_true(is_ready);
    assert_int_equal(ask(state, 1, /* begin */ false, /* taken */ true, &is_ready), ERR_OK);
    assert_int_equal(ask(state, 2, /* begin */ false, /* taken */ true, &is_ready), ERR_OK);
}

static void a_replica_that_ends_begins_no_other_snapshot(void **arg)
{
    struct state *state = *arg;
    uv_work_t work = {.data = state};
    bool is_ready = false;

    assert_int_equal(uv_queue_work(&state->loop, &work, hold, held), 0);
    begin(state, 1);
    saver_turn(state->saver, clock_monotonic_ms() + SILENT_MS);
    assert_int_equal(ask(state, 2, /* begin */ true, /* taken */ false, &is_ready), ERR_OK);
    saver_stop(state->saver);
    uv_sem_post(&state->hold);
    (void)uv_run(&state->loop, UV_RUN_DEFAULT);
    assert_int_equal(ask(state, 2, /* begin */ false, /* taken */ false, &is_ready), ERR_CANCELED);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_client_that_comes_back_too_late_leaves_the_next_one_its_snapshot),
        TEST(who_comes_after_a_client_that_was_killed_need_not_wait),
        TEST(a_replica_that_ends_begins_no_other_snapshot),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

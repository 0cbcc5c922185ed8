/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/saver.h with a real store. A client leaves during its save, and later clients ask for theirs.
 */
#include "server/host/saver.h"

#include <unistd.h>

#include "common/clock.h"
#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

#define LONG_MS   3600000u
#define SILENT_MS 2000u

static struct store_fixture local;
static uv_loop_t loop;
static struct saver *saver;
static struct save_state answer;
static uv_sem_t unblock;

/* Passes a request to the saver. The arguments after the id are further fields of the message. */
#define ASK(...) saver_ask(saver, WIRE(Save, save, .id = __VA_ARGS__), &answer)

/* Advances the current save to the point where it writes. */
static void finish_checkpoint(void)
{
    enum err err = ERR_OK;

    while (!store_checkpoint_poll(local.store, &err)) {
        store_fixture_wait(&local);
    }
    assert_true(saver_checkpointed(saver, err));
}

static void block_pool(UNUSED uv_work_t *work)
{
    uv_sem_wait(&unblock);
}

static void unblock_and_run(void)
{
    uv_sem_post(&unblock);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

/* Client 1 has begun a save. Its writing waits, because the only thread of libuv's pool is blocked. */
static int setup(UNUSED void **state)
{
    static uv_work_t work;

    assert_int_equal(setenv("UV_THREADPOOL_SIZE", "1", 1), 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(uv_sem_init(&unblock, 0), 0);
    store_fixture_init(&local);
    store_fixture_open(&local);
    store_fixture_put(&local, "key", "value");
    saver = saver_new(&loop, local.store, local.folder);
    assert_int_equal(uv_queue_work(&loop, &work, block_pool, NULL), 0);
    assert_ok(ASK(1, .begin = true));
    finish_checkpoint();
    return 0;
}

static int teardown(UNUSED void **state)
{
    saver_free(saver);
    store_fixture_done(&local);
    assert_int_equal(uv_loop_close(&loop), 0);
    uv_sem_destroy(&unblock);
    return 0;
}

FIXTURE(void, setup, teardown);

static void expect_snapshot_for(uint64_t id)
{
    finish_checkpoint();
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    answer.is_ready = false;
    assert_ok(ASK(id));
    assert_true(answer.is_ready);
}

TEST_F(a_client_that_comes_back_too_late_leaves_the_next_one_its_snapshot)
{
    saver_turn(saver, clock_monotonic_ms() + LONG_MS);
    unblock_and_run();
    assert_int_equal(ASK(1), ERR_CANCELED);
    assert_ok(ASK(2, .begin = true));
    expect_snapshot_for(2);
    assert_ok(ASK(2, .taken = true));
}

TEST_F(a_client_need_not_wait_for_one_that_was_killed)
{
    assert_int_equal(ASK(2, .begin = true), ERR_BUSY);
    saver_turn(saver, clock_monotonic_ms() + SILENT_MS);
    assert_ok(ASK(2, .begin = true));
    unblock_and_run();
    expect_snapshot_for(2);
    assert_ok(ASK(1, .taken = true));
    assert_ok(ASK(2, .taken = true));
}

TEST_F(a_replica_that_stops_begins_no_other_snapshot)
{
    saver_turn(saver, clock_monotonic_ms() + SILENT_MS);
    assert_ok(ASK(2, .begin = true));
    saver_stop(saver);
    unblock_and_run();
    assert_int_equal(ASK(2), ERR_CANCELED);
}

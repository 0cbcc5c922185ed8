/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/checkpoints/saver.h with a real store. A client leaves during its save, and later clients ask for theirs.
 */
#include "server/checkpoints/saver.h"

#include <signal.h>
#include <unistd.h>

#include "common/base/clock.h"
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
    (void)signal(SIGPIPE, SIG_IGN);
    assert_int_equal(uv_loop_init(&loop), 0);
    assert_int_equal(uv_sem_init(&unblock, 0), 0);
    store_fixture_init(&local);
    store_fixture_open(&local);
    store_fixture_put(&local, "key", "value");
    static const uint8_t ensemble[ENSEMBLE_ID_BYTES];
    saver = saver_new(&loop, local.store, local.dir, ensemble);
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
    saver_iteration(saver, clock_monotonic_ms() + LONG_MS);
    unblock_and_run();
    assert_int_equal(ASK(1), ERR_CANCELED);
    assert_ok(ASK(2, .begin = true));
    expect_snapshot_for(2);
    assert_ok(ASK(2, .taken = true));
}

TEST_F(a_client_need_not_wait_for_one_that_was_killed)
{
    assert_int_equal(ASK(2, .begin = true), ERR_BUSY);
    saver_iteration(saver, clock_monotonic_ms() + SILENT_MS);
    assert_ok(ASK(2, .begin = true));
    unblock_and_run();
    expect_snapshot_for(2);
    assert_ok(ASK(1, .taken = true));
    assert_ok(ASK(2, .taken = true));
}

TEST_F(a_replica_that_stops_begins_no_other_snapshot)
{
    saver_iteration(saver, clock_monotonic_ms() + SILENT_MS);
    assert_ok(ASK(2, .begin = true));
    saver_stop(saver);
    unblock_and_run();
    assert_int_equal(ASK(2), ERR_CANCELED);
}

/* Client 2 takes over, and asks for a stream. Returns when the whole backup is in the pipe. */
static void begin_stream(void)
{
    saver_iteration(saver, clock_monotonic_ms() + SILENT_MS);
    assert_ok(ASK(2, .begin = true, .streams = true));
    unblock_and_run();
    finish_checkpoint();
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

TEST_F(a_stream_needs_no_file_and_repeats_a_lost_answer)
{
    begin_stream();
    assert_int_not_equal(access(formatted("%s/saved", local.dir), F_OK), 0);
    assert_ok(ASK(2));
    assert_true(answer.streams && !answer.is_ready && answer.data.len == 0);
    assert_ok(ASK(2, .reads = true));
    size_t len = answer.data.len;
    assert_ok(ASK(2, .reads = true));
    assert_int_equal(answer.data.len, len);
    assert_memory_equal(answer.data.data, "\x1f\x8b", 2); /* gzip */
    assert_false(answer.is_ready);
    assert_int_equal(ASK(2, .reads = true, .offset = len + 1), ERR_INVALID);
    assert_ok(ASK(2, .reads = true, .offset = len));
    assert_true(answer.is_ready && answer.data.len == 0);
}

TEST_F(a_client_that_polls_but_never_reads_loses_its_stream)
{
    uint64_t now_ms = clock_monotonic_ms();
    enum err err = ERR_OK;

    begin_stream();
    for (uint64_t ms = SILENT_MS; ms < LONG_MS && err == ERR_OK; ms += SILENT_MS) {
        saver_iteration(saver, now_ms + ms);
        err = ASK(2);
    }
    assert_int_equal(err, ERR_NO_NODE);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/net/snapshot_send with real files and no connections. A receiver gets exactly the files that were
 * offered.
 */
#include "server/net/snapshot_send.h"

#include "common/base/clock.h"
#include "tests/lib/temp_dir.h"

#define RECEIVER 3u
#define TABLE    "checkpoint/000021.sst"

static uv_loop_t loop;
static struct snapshot_sender *sender;
static uint64_t offered_id;
static uint64_t offered_bytes;
static const char *chunk; /* the last chunk that was sent */
static bool has_checkpoint;
static struct peer_conn *const bulk = (struct peer_conn *)(void *)&loop; /* never dereferenced */

/* ---- stand-ins for the connections and the replica ---- */

void peer_conns_send(UNUSED struct peer_conns *conns, uint64_t replica,
                     const Wire__PeerMessage *message)
{
    assert_int_equal(replica, RECEIVER);
    assert_int_equal(message->snapshot_offer->n_files, 1);
    offered_id = message->snapshot_offer->snapshot;
    offered_bytes = message->snapshot_offer->files[0]->bytes;
}

void peer_conn_send_bulk(UNUSED struct peer_conn *conn, const Wire__PeerMessage *message,
                         const void *raw, size_t raw_len)
{
    assert_int_equal(message->snapshot_chunk->snapshot, offered_id);
    chunk = raw_len != 0 ? formatted("%.*s", (int)raw_len, (const char *)raw) : "";
    assert_int_equal(strlen(chunk), raw_len);
}

uint64_t peer_conn_replica(UNUSED const struct peer_conn *conn)
{
    return RECEIVER;
}

void peer_conn_close_bulk(UNUSED struct peer_conn *conn)
{
}

static enum err checkpoint(UNUSED void *context, const char *dir, uint64_t *out_index,
                           uint64_t *out_term)
{
    assert_string_equal(dir, temp_path("checkpoint"));
    temp_mkdir("checkpoint");
    temp_write(TABLE, "offered");
    has_checkpoint = true;
    *out_index = 7;
    *out_term = 1;
    return ERR_OK;
}

static void ended(UNUSED void *context, UNUSED uint64_t replica, UNUSED uint64_t index)
{
}

static uint64_t draw(UNUSED void *context)
{
    return 42;
}

/* ---- tests ---- */

static void want_snapshot(void)
{
    has_checkpoint = false;
    offered_id = 0;
    snapshot_sender_wanted(sender, RECEIVER);
}

static void wait_until_checkpoint_begins(void)
{
    while (!has_checkpoint) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
}

static void finish_checkpoint(void)
{
    snapshot_sender_checkpointed(sender, ERR_OK);
    assert_int_equal(offered_id, 42);
    assert_int_equal(offered_bytes, strlen("offered"));
}

static void end_snapshot(bool installed)
{
    assert_ok(snapshot_sender_end(
        sender, RECEIVER,
        WIRE(SnapshotEnd, snapshot_end, .snapshot = offered_id, .installed = installed)));
}

/* Makes a sender whose first checkpoint has begun. */
static int setup(UNUSED void **state)
{
    static const struct snapshot_sender_env env = {
        .checkpoint = checkpoint, .ended = ended, .random = draw};

    assert_int_equal(setenv("UV_THREADPOOL_SIZE", "1", 1), 0);
    assert_int_equal(uv_loop_init(&loop), 0);
    sender = snapshot_sender_new(&loop, NULL, temp_dir_make(), UINT32_MAX, &env);
    want_snapshot();
    wait_until_checkpoint_begins();
    return 0;
}

static int teardown(UNUSED void **state)
{
    snapshot_sender_stop(sender);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    assert_true(snapshot_sender_is_idle(sender));
    snapshot_sender_free(sender);
    temp_dir_remove_with("checkpoint");
    return uv_loop_close(&loop);
}

FIXTURE(void, setup, teardown);

static const char *read_at(uint64_t offset)
{
    chunk = NULL;
    assert_ok(snapshot_sender_read(
        sender, bulk, WIRE(SnapshotRead, snapshot_read, .snapshot = offered_id, .offset = offset)));
    while (chunk == NULL) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    return chunk;
}

TEST_F(a_file_that_grows_is_sent_as_it_was_offered)
{
    finish_checkpoint();
    temp_write(TABLE, "offered and more");
    assert_string_equal(read_at(0), "offered");
    assert_string_equal(read_at(3), "ered");
    assert_string_equal(read_at(9), "");
}

static void block_thread(uv_work_t *work)
{
    uv_sem_wait(work->data);
}

TEST_F(a_checkpoint_is_removed_in_the_thread_pool_and_the_next_one_waits_for_that)
{
    static uv_sem_t may_end;
    static uv_work_t work = {.data = &may_end};

    finish_checkpoint();
    assert_int_equal(uv_sem_init(&may_end, 0), 0);
    assert_int_equal(uv_queue_work(&loop, &work, block_thread, NULL), 0);
    end_snapshot(/* installed */ true);
    assert_true(temp_exists(TABLE)); /* The only thread of the pool is blocked. */
    want_snapshot();
    (void)uv_run(&loop, UV_RUN_NOWAIT);
    assert_false(has_checkpoint);
    uv_sem_post(&may_end);
    wait_until_checkpoint_begins();
    finish_checkpoint();
}

TEST_F(a_connection_that_closes_during_the_next_checkpoint_causes_no_empty_offer)
{
    finish_checkpoint();
    read_at(0);
    end_snapshot(/* installed */ false);
    want_snapshot();
    wait_until_checkpoint_begins();
    snapshot_sender_closed(sender, bulk);
    snapshot_sender_iteration(sender, clock_monotonic_ms() + 1000);
    assert_int_equal(offered_id, 0);
    finish_checkpoint();
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/net/snapshot_send with real files and without connections: a receiver gets exactly the files that
 * were offered.
 */
#include "server/net/snapshot_send.h"
#include "tests/lib/test.h"

#include <sys/stat.h>
#include <unistd.h>

#include "common/clock.h"

#define TAKER 3u

static struct {
    char data[32];
    char folder[64];
    char file[80];
    uint64_t snapshot; /* id of the offered snapshot */
    uint64_t bytes;    /* size of the offered file */
    char chunk[16];    /* the last chunk sent */
    size_t chunk_len;
    unsigned chunks;
    unsigned checkpoints;
    uint64_t pinned;
} seen;

/* ---- in place of server/net/peer_conn.c ---- */

void peer_conns_send(struct peer_conns *conns, uint64_t replica, const Wire__PeerMessage *message)
{
    (void)conns;
    assert_int_equal(replica, TAKER);
    assert_int_equal(message->snapshot_offer->n_files, 1);
    seen.snapshot = message->snapshot_offer->snapshot;
    seen.bytes = message->snapshot_offer->files[0]->bytes;
}

void peer_conn_send_bulk(struct peer_conn *conn, const Wire__PeerMessage *message, const void *raw,
                         size_t raw_len)
{
    (void)conn;
    assert_int_equal(message->snapshot_chunk->snapshot, seen.snapshot);
    assert_true(raw_len <= sizeof seen.chunk);
    memcpy(seen.chunk, raw, raw_len);
    seen.chunk_len = raw_len;
    seen.chunks++;
}

uint64_t peer_conn_replica(const struct peer_conn *conn)
{
    (void)conn;
    return TAKER;
}

void peer_conn_close_bulk(struct peer_conn *conn)
{
    (void)conn;
}

/* ---- the environment ---- */

static void append(const char *text)
{
    FILE *file = fopen(seen.file, "a");
    assert_non_null(file);
    assert_true(fputs(text, file) >= 0);
    assert_int_equal(fclose(file), 0);
}

static enum err checkpoint(void *context, const char *folder, uint64_t *out_index,
                           uint64_t *out_term)
{
    (void)context;
    assert_string_equal(folder, seen.folder);
    assert_int_equal(mkdir(folder, 0700), 0);
    append("offered");
    seen.checkpoints++;
    *out_index = 7;
    *out_term = 1;
    return ERR_OK;
}

static void pin(void *context, uint64_t index)
{
    (void)context;
    seen.pinned = index;
}

static void ended(void *context, uint64_t replica, uint64_t index)
{
    (void)context;
    (void)replica;
    (void)index;
}

static uint64_t draw(void *context)
{
    (void)context;
    return 42;
}

/* ---- tests ---- */

static void read_at(struct snapshot_sender *sender, uv_loop_t *loop, uint64_t offset)
{
    struct peer_conn *conn = (struct peer_conn *)(void *)&seen; /* never dereferenced */
    unsigned before = seen.chunks;

    Wire__SnapshotRead *read =
        WIRE(SnapshotRead, snapshot_read, .snapshot = seen.snapshot, .offset = offset);
    assert_int_equal(snapshot_sender_read(sender, conn, read), ERR_OK);
    while (seen.chunks == before) {
        (void)uv_run(loop, UV_RUN_ONCE);
    }
}

/* A receiver wants a snapshot, and the checkpoint begins. */
static void begin_checkpoint(struct snapshot_sender *sender, uv_loop_t *loop)
{
    unsigned before = seen.checkpoints;

    snapshot_sender_wanted(sender, TAKER);
    while (seen.checkpoints == before) {
        (void)uv_run(loop, UV_RUN_ONCE);
    }
}

/* A receiver wants a snapshot, and the checkpoint is made. */
static void want(struct snapshot_sender *sender, uv_loop_t *loop)
{
    begin_checkpoint(sender, loop);
    snapshot_sender_checkpointed(sender, ERR_OK);
}

static struct snapshot_sender *open_sender(uv_loop_t *loop)
{
    static const struct snapshot_sender_env env = {
        .checkpoint = checkpoint, .pin = pin, .ended = ended, .random = draw};

    (void)snprintf(seen.data, sizeof seen.data, "/tmp/quorumfs-send.XXXXXX");
    assert_non_null(mkdtemp(seen.data));
    (void)snprintf(seen.folder, sizeof seen.folder, "%s/checkpoint", seen.data);
    (void)snprintf(seen.file, sizeof seen.file, "%s/000021.sst", seen.folder);
    assert_int_equal(uv_loop_init(loop), 0);
    return snapshot_sender_new(loop, NULL, seen.data, UINT32_MAX, &env);
}

static void close_sender(struct snapshot_sender *sender, uv_loop_t *loop)
{
    snapshot_sender_stop(sender);
    (void)uv_run(loop, UV_RUN_DEFAULT);
    assert_true(snapshot_sender_is_idle(sender));
    snapshot_sender_free(sender);
    assert_int_equal(uv_loop_close(loop), 0);
    (void)unlink(seen.file);
    (void)rmdir(seen.folder);
    assert_int_equal(rmdir(seen.data), 0);
}

TEST(a_file_that_grows_is_sent_as_it_was_offered)
{
    uv_loop_t loop;
    struct snapshot_sender *sender = open_sender(&loop);

    want(sender, &loop);
    assert_int_equal(seen.bytes, 7);
    append(" and more");

    read_at(sender, &loop, 0);
    assert_int_equal(seen.chunk_len, 7);
    assert_memory_equal(seen.chunk, "offered", 7);
    read_at(sender, &loop, 3);
    assert_int_equal(seen.chunk_len, 4);
    read_at(sender, &loop, 9);
    assert_int_equal(seen.chunk_len, 0);
    close_sender(sender, &loop);
}

static void hold_thread(uv_work_t *work)
{
    uv_sem_wait(work->data);
}

static void on_let_go(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
}

TEST(a_checkpoint_is_removed_by_the_pool_and_the_next_one_waits_for_that)
{
    uv_loop_t loop;
    uv_sem_t let_go;
    uv_work_t work = {.data = &let_go};
    struct snapshot_sender *sender = open_sender(&loop);
    unsigned before = 0;

    want(sender, &loop);
    assert_int_equal(uv_sem_init(&let_go, 0), 0);
    assert_int_equal(uv_queue_work(&loop, &work, hold_thread, on_let_go), 0);
    Wire__SnapshotEnd *end =
        WIRE(SnapshotEnd, snapshot_end, .snapshot = seen.snapshot, .installed = true);
    assert_int_equal(snapshot_sender_end(sender, TAKER, end), ERR_OK);
    assert_int_equal(access(seen.file, F_OK), 0); /* the only thread of the pool has other work */
    before = seen.checkpoints;
    snapshot_sender_wanted(sender, TAKER);
    (void)uv_run(&loop, UV_RUN_NOWAIT);
    assert_int_equal(seen.checkpoints, before);
    uv_sem_post(&let_go);
    while (seen.checkpoints == before) {
        (void)uv_run(&loop, UV_RUN_ONCE);
    }
    snapshot_sender_checkpointed(sender, ERR_OK);
    assert_int_equal(seen.bytes, 7);
    close_sender(sender, &loop);
    uv_sem_destroy(&let_go);
}

TEST(a_checkpoint_that_fails_after_its_last_receiver_has_ended_unpins_the_log)
{
    uv_loop_t loop;
    struct snapshot_sender *sender = open_sender(&loop);
    Wire__SnapshotEnd *end = WIRE(SnapshotEnd, snapshot_end, .installed = true);

    begin_checkpoint(sender, &loop);
    assert_int_equal(snapshot_sender_end(sender, TAKER, end), ERR_OK);
    assert_int_equal(seen.pinned, 7);
    snapshot_sender_checkpointed(sender, ERR_NO_SPACE);
    assert_int_equal(seen.pinned, UINT64_MAX);
    close_sender(sender, &loop);
}

TEST(a_connection_that_closes_during_the_next_checkpoint_causes_no_empty_offer)
{
    uv_loop_t loop;
    struct snapshot_sender *sender = open_sender(&loop);

    want(sender, &loop);
    read_at(sender, &loop, 0);
    Wire__SnapshotEnd *end = WIRE(SnapshotEnd, snapshot_end, .snapshot = seen.snapshot);
    assert_int_equal(snapshot_sender_end(sender, TAKER, end), ERR_OK);
    begin_checkpoint(sender, &loop);
    seen.snapshot = 0;

    snapshot_sender_closed(sender, (struct peer_conn *)(void *)&seen);
    snapshot_sender_turn(sender, clock_monotonic_ms() + 1000);
    assert_int_equal(seen.snapshot, 0);
    snapshot_sender_checkpointed(sender, ERR_OK);
    assert_int_equal(seen.snapshot, 42);
    close_sender(sender, &loop);
}

int main(void)
{
    assert_int_equal(setenv("UV_THREADPOOL_SIZE", "1", 1), 0);
    return test_run_all(NULL, NULL);
}

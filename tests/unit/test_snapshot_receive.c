/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/snapshots with server/net/snapshot_take, real files and no connections: a snapshot
 * never takes a replica back before entries that it has acknowledged meanwhile.
 */
#include "server/host/snapshots.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/disk.h"
#include "server/store/snapshot.h"
#include "tests/lib/test.h"

#define GIVER    2u
#define SNAPSHOT 42u /* the snapshot's id */
#define INDEX    10u /* the snapshot's last entry */

static struct {
    uint64_t applied;
    uint64_t ended; /* the snapshot whose end was reported to the sender; 0: none */
    bool installed;
    bool is_complete;
    unsigned reads;
} seen;

struct fixture {
    char data[32];
    uv_loop_t loop;
    struct store *store;
    struct snapshots *snapshots;
    struct bulk_events events;
};

/* ---- in place of server/net/peer_conn.c and server/replica.c ---- */

static struct peer_conn *const bulk = (struct peer_conn *)(void *)&seen; /* never dereferenced */

struct peer_conn *peer_conns_dial_bulk(struct peer_conns *conns, uint64_t replica)
{
    (void)conns;
    assert_int_equal(replica, GIVER);
    return bulk;
}

void peer_conn_close_bulk(struct peer_conn *conn)
{
    assert_ptr_equal(conn, bulk);
}

void peer_conn_send_bulk(struct peer_conn *conn, const Wire__PeerMessage *message, const void *raw,
                         size_t raw_len)
{
    (void)raw;
    assert_ptr_equal(conn, bulk);
    assert_int_equal(message->snapshot_read->snapshot, SNAPSHOT);
    assert_int_equal(raw_len, 0);
    seen.reads++;
}

uint64_t peer_conn_replica(const struct peer_conn *conn)
{
    (void)conn;
    return GIVER;
}

void peer_conns_send(struct peer_conns *conns, uint64_t replica, const Wire__PeerMessage *message)
{
    (void)conns;
    assert_int_equal(replica, GIVER);
    seen.ended = message->snapshot_end->snapshot;
    seen.installed = message->snapshot_end->installed;
}

uint64_t replica_applied(const struct replica *replica, uint64_t *out_term)
{
    (void)replica;
    *out_term = 1;
    return seen.applied;
}

void replica_snapshot_ended(struct replica *replica, uint64_t id, uint64_t index)
{
    (void)replica;
    (void)id;
    (void)index;
}

/* ---- the receiving replica ---- */

static void complete(void *arg)
{
    (void)arg;
    seen.is_complete = true;
}

static void wake(void *arg)
{
    (void)arg;
}

static int setup(void **state)
{
    struct fixture *fixture = calloc(1, sizeof *fixture);
    char folder[64];
    struct store_options options = {.folder = folder, .wake = wake};
    struct buffer error = {0};

    assert_non_null(fixture);
    memset(&seen, 0, sizeof seen);
    seen.applied = 5;
    (void)snprintf(fixture->data, sizeof fixture->data, "/tmp/quorumfs-take.XXXXXX");
    assert_non_null(mkdtemp(fixture->data));
    (void)snprintf(folder, sizeof folder, "%s/store", fixture->data);
    assert_int_equal(store_open(&options, &fixture->store, &error), ERR_OK);
    assert_int_equal(uv_loop_init(&fixture->loop), 0);
    fixture->snapshots = snapshots_new(fixture->data, complete, NULL);
    assert_non_null(fixture->snapshots);
    assert_int_equal(snapshots_open(fixture->snapshots, &fixture->loop, NULL /* replica */,
                                    fixture->store, NULL /* peers */),
                     ERR_OK);
    snapshots_start(fixture->snapshots);
    fixture->events = snapshots_events(fixture->snapshots);
    *state = fixture;
    return 0;
}

static void path_of(const struct fixture *fixture, const char *name, char to[64])
{
    (void)snprintf(to, 64, "%s/%s", fixture->data, name);
}

static bool exists(const struct fixture *fixture, const char *name)
{
    char path[64];

    path_of(fixture, name, path);
    return access(path, F_OK) == 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    static const char *const folders[] = {"store", "incoming"};
    char path[64];

    snapshots_stop(fixture->snapshots);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    snapshots_free(fixture->snapshots);
    assert_int_equal(uv_loop_close(&fixture->loop), 0);
    store_close(fixture->store);
    for (size_t i = 0; i < sizeof folders / sizeof folders[0]; i++) {
        path_of(fixture, folders[i], path);
        assert_int_equal(disk_remove_folder(path), 0);
    }
    path_of(fixture, "incoming.complete", path);
    (void)unlink(path);
    assert_int_equal(rmdir(fixture->data), 0);
    free(fixture);
    return 0;
}

FIXTURE(struct fixture, setup, teardown);

/* Offers a snapshot of two files; the second is named `second`. */
static void offer(const struct fixture *fixture, const char *second)
{
    Wire__SnapshotOffer__File file[2] = {WIRE__SNAPSHOT_OFFER__FILE__INIT,
                                         WIRE__SNAPSHOT_OFFER__FILE__INIT};
    Wire__SnapshotOffer__File *files[] = {&file[0], &file[1]};

    file[0].name = wire_bytes("CURRENT", 7);
    file[0].bytes = 4;
    file[1].name = wire_bytes(second, strlen(second));
    Wire__SnapshotOffer *message = WIRE(SnapshotOffer, snapshot_offer, .snapshot = SNAPSHOT,
                                        .index = INDEX, .term = 1, .n_files = 2, .files = files);
    assert_int_equal(fixture->events.offer(fixture->events.arg, GIVER, message), ERR_OK);
}

/* The sender answers the only read; then the loop runs until nothing is left to do. */
static void give(struct fixture *fixture)
{
    Wire__SnapshotChunk *chunk = WIRE(SnapshotChunk, snapshot_chunk, .snapshot = SNAPSHOT);
    fixture->events.opened(fixture->events.arg, bulk);
    assert_int_equal(seen.reads, 1);
    assert_int_equal(
        fixture->events.chunk(fixture->events.arg, bulk, chunk, (const uint8_t *)"tree", 4),
        ERR_OK);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
}

/* ---- tests ---- */

TEST_F(the_log_after_a_snapshot_stays_until_the_snapshot_is_installed)
{
    assert_int_equal(snapshots_compactable(fixture->snapshots, 100), 100);
    offer(fixture, "LOG");
    assert_int_equal(snapshots_compactable(fixture->snapshots, 100), INDEX + 1);
    assert_int_equal(snapshots_compactable(fixture->snapshots, INDEX), INDEX);
    give(fixture);
    assert_true(seen.is_complete);
    assert_int_equal(seen.ended, SNAPSHOT);
    assert_true(exists(fixture, "incoming.complete"));

    /* Another leader has sent entries while the snapshot was being synced. */
    seen.applied = 100;
    snapshots_turn(fixture->snapshots, 1);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    assert_int_equal(snapshots_compactable(fixture->snapshots, 100), INDEX + 1);
    assert_true(exists(fixture, "incoming.complete"));
}

TEST_F(a_snapshot_that_the_log_has_overtaken_is_dropped)
{
    offer(fixture, "LOG");
    seen.applied = INDEX - 1;
    snapshots_turn(fixture->snapshots, 1);
    assert_int_equal(seen.ended, 0);
    seen.applied = INDEX;
    snapshots_turn(fixture->snapshots, 1);
    assert_int_equal(seen.ended, SNAPSHOT);
    assert_true(seen.installed);
    (void)uv_run(&fixture->loop, UV_RUN_DEFAULT);
    assert_false(seen.is_complete);
    assert_int_equal(snapshots_compactable(fixture->snapshots, 100), 100);
}

TEST_F(the_sender_of_a_snapshot_that_is_not_needed_is_told)
{
    seen.applied = INDEX;
    offer(fixture, "LOG");
    assert_int_equal(seen.ended, SNAPSHOT);
    assert_true(seen.installed);
    assert_int_equal(snapshots_compactable(fixture->snapshots, 100), 100);
}

TEST_F(a_snapshot_that_is_given_up_leaves_nothing_to_install)
{
    char path[64];
    int mark = -1;

    offer(fixture, "CURRENT"); /* twice the same name: the sizes contradict each other */
    path_of(fixture, "incoming.complete", path);
    /* A sync that fails late leaves this marker file behind. */
    mark = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    assert_true(mark >= 0);
    (void)close(mark);
    give(fixture);
    assert_int_equal(seen.ended, SNAPSHOT);
    assert_false(seen.installed);
    assert_false(seen.is_complete);
    assert_false(exists(fixture, "incoming.complete"));
    assert_false(exists(fixture, "incoming"));
    assert_int_equal(snapshots_compactable(fixture->snapshots, 100), 100);
}

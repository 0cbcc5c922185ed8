/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of receiving a snapshot (server/checkpoints/snapshots), with real files and no connections. Installing a snapshot
 * must never discard entries that the replica has acknowledged during the transfer.
 *
 * link: -Wl,--wrap=inspect_all_rows
 */
#include "server/checkpoints/inspect.h"
#include "server/checkpoints/scrubber.h"
#include "server/checkpoints/snapshots.h"
#include "server/store/snapshot.h"
#include "tests/lib/store_fixture.h"
#include "tests/lib/temp_dir.h"

#define SENDER   2u
#define SNAPSHOT 42u /* the snapshot's id */
#define INDEX    10u /* the snapshot's last entry */

static uv_loop_t loop;
static struct store_fixture local;
static struct snapshots *snapshots;
static struct bulk_events events;
static uint64_t applied;
static uint64_t room_bytes;
static const char *reported; /* the end of the snapshot, as reported to the sender */
static bool is_complete;
static unsigned reads;

/* ---- stand-ins for the connections and the replica ---- */

static struct peer_conn *const bulk = (struct peer_conn *)(void *)&loop; /* never dereferenced */

struct peer_conn *peer_conns_dial_bulk(UNUSED struct peer_conns *conns, uint64_t replica)
{
    assert_int_equal(replica, SENDER);
    return bulk;
}

void peer_conn_close_bulk(struct peer_conn *conn)
{
    assert_ptr_equal(conn, bulk);
}

void peer_conn_send_bulk(struct peer_conn *conn, const Wire__PeerMessage *message,
                         UNUSED const void *raw, size_t raw_len)
{
    assert_ptr_equal(conn, bulk);
    assert_int_equal(message->snapshot_read->snapshot, SNAPSHOT);
    assert_int_equal(raw_len, 0);
    reads++;
}

uint64_t peer_conn_replica(UNUSED const struct peer_conn *conn)
{
    return SENDER;
}

void peer_conns_send(UNUSED struct peer_conns *conns, uint64_t replica,
                     const Wire__PeerMessage *message)
{
    assert_int_equal(replica, SENDER);
    assert_int_equal(message->snapshot_end->snapshot, SNAPSHOT);
    reported = message->snapshot_end->installed ? "installed" : "failed";
}

uint64_t replica_applied(UNUSED const struct replica *replica, uint64_t *out_term)
{
    *out_term = 1;
    return applied;
}

void replica_snapshot_ended(UNUSED struct replica *replica, UNUSED uint64_t id,
                            UNUSED uint64_t index)
{
}

bool replica_snapshot_offered(UNUSED struct replica *replica, UNUSED uint64_t index, uint64_t bytes)
{
    return bytes <= room_bytes;
}

const uint8_t *replica_ensemble(UNUSED const struct replica *replica)
{
    return NULL;
}

void replica_snapshot_received(UNUSED struct replica *replica)
{
}

/* The offered files are no store. tests/cluster/bad_bits.bats verifies real ones. */
enum err __wrap_inspect_all_rows(const char *dir, struct inspection *inspection);
enum err __wrap_inspect_all_rows(UNUSED const char *dir, struct inspection *inspection)
{
    return inspection->index == INDEX ? ERR_OK : ERR_CORRUPT;
}

/* ---- the receiving replica ---- */

static void complete(UNUSED void *arg)
{
    is_complete = true;
}

static int setup(UNUSED void **state)
{
    applied = 5;
    room_bytes = 4;
    reported = "nothing";
    is_complete = false;
    reads = 0;
    snapshots = snapshots_new(temp_dir_make(), complete, NULL);
    store_fixture_init_at(&local, temp_path("store"));
    store_fixture_open(&local);
    assert_int_equal(uv_loop_init(&loop), 0);
    snapshots_open(snapshots, &loop, /* replica */ NULL, local.store, /* peers */ NULL,
                   &(struct scrubber_env){0});
    snapshots_start(snapshots, /* compacted_index */ 0, /* intact_term */ 0);
    events = snapshots_events(snapshots);
    return 0;
}

static int teardown(UNUSED void **state)
{
    snapshots_stop(snapshots);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
    snapshots_free(snapshots);
    assert_int_equal(uv_loop_close(&loop), 0);
    store_fixture_done(&local);
    temp_dir_remove_with("incoming incoming.complete");
    return 0;
}

FIXTURE(void, setup, teardown);

#define OFFERED(text, size)                                                                 \
    WIRE(SnapshotOffer__File, snapshot_offer__file, .name = wire_bytes(text, strlen(text)), \
         .bytes = (size))

/* Offers a snapshot of two files. The second one is empty and has this name. */
static void offer(const char *second)
{
    Wire__SnapshotOffer__File *files[] = {OFFERED("CURRENT", 4), OFFERED(second, 0)};

    assert_ok(events.offer(events.arg, SENDER,
                           WIRE(SnapshotOffer, snapshot_offer, .snapshot = SNAPSHOT, .index = INDEX,
                                .term = 2, .n_files = 2, .files = files)));
}

/* The sender answers the only read. Then the loop runs until nothing is left to do. */
static void send_files(void)
{
    Wire__SnapshotChunk *chunk = WIRE(SnapshotChunk, snapshot_chunk, .snapshot = SNAPSHOT);

    events.opened(events.arg, bulk);
    assert_int_equal(reads, 1);
    assert_ok(events.chunk(events.arg, bulk, chunk, (const uint8_t *)"tree", 4));
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

/* The replica applies entries that another leader has sent. */
static void apply_up_to(uint64_t index)
{
    applied = index;
    snapshots_iteration(snapshots, 1);
    (void)uv_run(&loop, UV_RUN_DEFAULT);
}

TEST_F(an_offer_of_too_many_files_or_of_a_huge_file_is_refused)
{
    static Wire__SnapshotOffer__File *files[SNAPSHOT_FILES_MAX + 1];
    Wire__SnapshotOffer__File *file = OFFERED("CURRENT", 0);
    Wire__SnapshotOffer *wanted =
        WIRE(SnapshotOffer, snapshot_offer, .snapshot = SNAPSHOT, .index = INDEX, .term = 2,
             .n_files = SNAPSHOT_FILES_MAX + 1, .files = files);

    for (size_t i = 0; i < wanted->n_files; i++) {
        files[i] = file;
    }
    assert_int_equal(events.offer(events.arg, SENDER, wanted), ERR_MALFORMED);
    wanted->n_files = 1;
    file->bytes = UINT64_MAX;
    assert_int_equal(events.offer(events.arg, SENDER, wanted), ERR_MALFORMED);
    file->bytes = INT64_MAX;
    assert_ok(events.offer(events.arg, SENDER, wanted));
    assert_string_equal(reported, "failed");
}

TEST_F(a_snapshot_that_would_leave_a_gap_before_the_log_is_declined)
{
    assert_int_equal(snapshots_compactable(snapshots, INDEX + 2), INDEX + 2);
    offer("LOG");
    assert_string_equal(reported, "failed");
}

TEST_F(the_log_after_a_snapshot_stays_until_the_snapshot_is_installed)
{
    offer("LOG");
    assert_int_equal(snapshots_compactable(snapshots, 100), INDEX + 1);
    assert_int_equal(snapshots_compactable(snapshots, INDEX), INDEX);
    send_files();
    assert_true(is_complete);
    assert_string_equal(reported, "installed");
    assert_true(temp_exists("incoming.complete"));
    apply_up_to(100);
    assert_int_equal(snapshots_compactable(snapshots, 100), INDEX + 1);
    assert_true(temp_exists("incoming.complete"));
}

TEST_F(a_snapshot_that_the_log_has_overtaken_is_dropped)
{
    offer("LOG");
    apply_up_to(INDEX - 1);
    assert_string_equal(reported, "nothing");
    apply_up_to(INDEX);
    assert_string_equal(reported, "installed");
    assert_false(is_complete);
    assert_int_equal(snapshots_compactable(snapshots, 100), 100);
}

TEST_F(a_snapshot_that_is_not_needed_is_reported_as_installed)
{
    applied = INDEX;
    offer("LOG");
    assert_string_equal(reported, "installed");
    assert_int_equal(snapshots_compactable(snapshots, 100), 100);
}

TEST_F(a_snapshot_that_does_not_fit_the_disk_or_the_log_is_declined)
{
    room_bytes = 3;
    offer("LOG");
    assert_string_equal(reported, "failed");
    room_bytes = 4;
    snapshots_start(snapshots, /* compacted_index */ INDEX + 1, /* intact_term */ 0);
    offer("LOG");
    assert_false(temp_exists("incoming"));
}

TEST_F(a_snapshot_may_end_just_before_an_intact_entry_unless_its_term_is_newer)
{
    snapshots_start(snapshots, /* compacted_index */ INDEX + 2, /* intact_term */ 2);
    offer("LOG");
    snapshots_start(snapshots, /* compacted_index */ INDEX + 1, /* intact_term */ 1);
    offer("LOG");
    assert_false(temp_exists("incoming"));
    snapshots_start(snapshots, /* compacted_index */ INDEX + 1, /* intact_term */ 2);
    offer("LOG");
    assert_true(temp_exists("incoming"));
}

TEST_F(a_failed_snapshot_leaves_nothing_to_install)
{
    offer("CURRENT");                    /* The two files have one name and different sizes. */
    temp_write("incoming.complete", ""); /* A sync that fails late leaves this mark behind. */
    send_files();
    assert_string_equal(reported, "failed");
    assert_false(is_complete);
    assert_false(temp_exists("incoming.complete"));
    assert_false(temp_exists("incoming"));
    assert_int_equal(snapshots_compactable(snapshots, 100), 100);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/ensemble/space and server/clients/weight, on the replica of an ensemble of one whose disk the test
 * describes. test_health.c has the rules for several voters.
 */
#include "server/ensemble/space.h"
#include "tests/lib/replica_fixture.h"

REPLICA_FIXTURE(.file_bytes_max = FILE_BYTES_LIMIT);

#define TOTAL    (16ull * MIB)
#define HEADROOM (4ull * MIB)

/* The store's files take `store` bytes, and other files take `others`. */
static void set_disk(uint64_t store, uint64_t others)
{
    the_fixture->disk = (struct disk_use){.total = TOTAL,
                                          .free = TOTAL - store - others,
                                          .blobs = store,
                                          .store = store,
                                          .usable = TOTAL - others};
    replica_fixture_iteration(the_fixture);
}

static Wire__CreateOp file_at(Wire__Address *at, size_t bytes)
{
    static const uint8_t data[FILE_BYTES_MAX];

    return *CREATE_OP(.at = at, .kind = WIRE__KIND__KIND_FILE, .mode = 0644,
                      .data = wire_bytes(data, bytes));
}

static void send_create(struct client_conn *conn, const char *path, size_t bytes)
{
    Wire__Address *at = AT(path);
    Wire__CreateOp create = file_at(at, bytes);

    conn_send(conn, REQUEST_OP(CREATE, create, &create));
}

static enum err create(struct client_conn *conn, const char *path, size_t bytes)
{
    send_create(conn, path, bytes);
    replica_fixture_run_until_idle(the_fixture);
    return conn_result(conn);
}

static enum err resize(struct client_conn *conn, const char *path, uint64_t bytes)
{
    return conn_ask(conn, REQUEST_WRITE(AT(path), .truncate = true, .truncate_bytes = bytes));
}

static uint64_t writable(struct client_conn *conn)
{
    assert_ok(conn_ask(conn, REQUEST_STATFS(AT_INO(0))));
    return conn->answer->disk_bytes_free;
}

/* Returns a client that has made the files /a and /b of 1 MiB each. */
static struct client_conn *with_two_files(void)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    assert_ok(create(conn, "/a", MIB));
    assert_ok(create(conn, "/b", MIB));
    set_disk(2 * MIB + 4 * KIB, 0);
    return conn;
}

TEST_F(the_room_leaves_the_headroom_free_and_does_not_depend_on_garbage)
{
    struct client_conn *conn = with_two_files();
    uint64_t room = writable(conn);

    assert_in_range(room, TOTAL - HEADROOM - 2 * MIB - KIB, TOTAL - HEADROOM - 2 * MIB);
    set_disk(9 * MIB, 0);
    assert_int_equal(writable(conn), room);
    assert_in_range(space_parts(fixture->replica).garbage, 7 * MIB - KIB, 7 * MIB);
    set_disk(9 * MIB, MIB);
    assert_int_equal(writable(conn), room - MIB);
}

TEST_F(without_room_a_client_can_only_shrink_empty_remove_and_open_sessions)
{
    struct client_conn *conn = with_two_files();

    set_disk(2 * MIB + 4 * KIB, 12 * MIB);
    assert_int_equal(writable(conn), 0);
    assert_int_equal(create(conn, "/c", 0), ERR_DISK_LOW);
    assert_int_equal(resize(conn, "/a", MIB + 1), ERR_DISK_LOW);
    assert_int_equal(conn_ask(conn, REQUEST_UPLOAD(1, .append = wire_text("x"))), ERR_DISK_LOW);
    assert_ok(resize(conn, "/a", MIB - 1));
    assert_ok(resize(conn, "/a", 0));
    assert_ok(conn_ask(conn_with_session(&admin_origin), REQUEST_REMOVE(AT("/b"))));
}

TEST_F(a_write_is_judged_by_what_it_adds_together_with_the_writes_in_flight)
{
    struct client_conn *conn = with_two_files();

    set_disk(2 * MIB + 4 * KIB, 8 * MIB + MIB / 2); /* room for 1.5 MiB */
    assert_int_equal(resize(conn, "/a", 3 * MIB), ERR_DISK_LOW);
    assert_ok(create(conn, "/copy", 0));
    assert_ok(resize(conn, "/a", 2 * MIB));
    assert_int_equal(conn_ask(conn, REQUEST_WRITE(AT("/copy"), .from = AT("/a"))), ERR_DISK_LOW);
    assert_ok(resize(conn, "/a", MIB));
    send_create(conn, "/c", MIB);
    send_create(conn, "/d", MIB);
    assert_int_equal(conn_result(conn), ERR_DISK_LOW);
}

TEST_F(the_holes_of_a_sparse_file_take_no_room)
{
    struct client_conn *conn = with_two_files();
    uint64_t room = writable(conn);

    assert_ok(resize(conn, "/a", 9 * MIB));
    assert_in_range(writable(conn), room - 4 * KIB, room);
}

TEST_F(rows_that_a_reclaim_finds_beyond_the_estimate_take_room_and_are_no_garbage)
{
    struct client_conn *conn = with_two_files();
    uint64_t room = writable(conn);

    set_disk(5 * MIB + 4 * KIB, 0);
    fixture->disk.expected_live = 2 * MIB;
    fixture->disk.found_live = 5 * MIB;
    replica_fixture_iteration(fixture);
    assert_int_equal(writable(conn), room - 3 * MIB);
    assert_true(space_parts(fixture->replica).garbage < 4 * KIB);
}

TEST_F(garbage_is_reclaimed_without_a_request_but_not_all_the_time)
{
    (void)with_two_files();
    replica_fixture_pass_time(fixture, 100);
    assert_int_equal(fixture->reclaims, 0);
    set_disk(4 * MIB, 0);
    replica_fixture_pass_time(fixture, 1000);
    assert_int_equal(fixture->reclaims, 1);
}

TEST_F(scans_over_many_tombstones_cause_a_reclaim)
{
    set_disk(0, 0);
    fixture->disk.skipped_rows = 1000;
    replica_fixture_iteration(fixture);
    assert_int_equal(fixture->reclaims, 0);
    fixture->disk.skipped_rows = STORE_FLUSH_BYTES;
    replica_fixture_iteration(fixture);
    assert_int_equal(fixture->reclaims, 1);
}

TEST_F(no_reclaim_starts_if_the_copy_of_the_live_rows_barely_fits)
{
    (void)with_two_files();
    fixture->disk.blobs = 0;
    fixture->disk.tables = fixture->disk.store = 8 * MIB;
    fixture->disk.free = 2 * MIB + MIB / 4;
    replica_fixture_pass_time(fixture, 100);
    assert_int_equal(fixture->reclaims, 0);
    fixture->disk.free = 3 * MIB;
    replica_fixture_pass_time(fixture, 100);
    assert_int_equal(fixture->reclaims, 1);
}

TEST_F(removed_files_are_kept_only_in_the_room_that_the_tree_leaves)
{
    struct client_conn *conn = with_two_files();
    const struct space *space = &fixture->replica->space;

    set_disk(2 * MIB + 4 * KIB, 8 * MIB + MIB / 2); /* room for 1.5 MiB */
    for (size_t i = 0; i < 4; i++) {
        assert_ok(resize(conn, "/b", DATA_CHUNK_BYTES + 1)); /* large data is always kept */
        assert_ok(conn_ask(conn, REQUEST_REMOVE(AT("/b"))));
        assert_ok(create(conn, "/b", MIB));
        set_disk(2 * MIB + 4 * KIB + space->removed_bytes, 8 * MIB + MIB / 2);
    }
    assert_in_range(space->removed_bytes, MIB, MIB + KIB);
}

TEST_F(a_resent_write_gets_its_answer_although_no_room_is_left)
{
    struct client_conn *conn = with_two_files();
    struct client_conn *again = conn_greet(conn_new(&admin_origin));
    uint64_t zxid = conn->answer->zxid;

    set_disk(2 * MIB + 4 * KIB, 9 * MIB + MIB / 2);
    conn_ask_session(again, conn, "another nonce...");
    replica_fixture_iteration(fixture);
    again->sequence = conn->sequence - 1;
    assert_ok(create(again, "/b", MIB));
    assert_int_equal(again->answer->zxid, zxid);
    assert_in_range(fixture->entries[fixture->last]->len, 1, KIB);
    assert_int_equal(create(again, "/c", MIB), ERR_DISK_LOW);
}

TEST_F(writes_wait_while_garbage_fills_the_headroom_and_removals_do_not)
{
    struct client_conn *conn = with_two_files();
    struct client_conn *other = conn_with_session(&admin_origin);
    size_t answers = conn->answer_count;

    set_disk(15 * MIB, 0);
    assert_int_equal(fixture->reclaims, 1);
    send_create(conn, "/c", 1);
    assert_ok(conn_ask(other, REQUEST_REMOVE(AT("/b"))));
    replica_fixture_pass_time(fixture, 500);
    assert_int_equal(conn->answer_count, answers);
    set_disk(MIB, 0);
    replica_fixture_run_until_idle(fixture);
    assert_ok(conn_result(conn));
}

TEST_F(no_write_waits_for_a_disk_that_other_files_have_filled)
{
    (void)conn_with_session(&admin_origin);
    set_disk(MIB, 15 * MIB);
    assert_false(space_must_wait(fixture->replica));
    assert_int_equal(fixture->reclaims, 0);
}

TEST_F(writes_are_refused_when_the_space_does_not_come_back)
{
    struct client_conn *conn = with_two_files();

    set_disk(15 * MIB, 0);
    for (size_t i = 0; i < 5; i++) {
        replica_fixture_pass_time(fixture, 1000);
        conn_send_ping(conn, i + 1);
    }
    assert_int_equal(create(conn, "/c", 1), ERR_DISK_LOW);
    set_disk(2 * MIB, 0);
    assert_ok(create(conn, "/c", 1));
}

TEST_F(writes_are_not_refused_while_a_slow_store_is_at_work)
{
    struct client_conn *conn = with_two_files();

    set_disk(15 * MIB, 0);
    fixture->disk.is_reclaiming = true;
    send_create(conn, "/c", 1);
    for (size_t i = 0; i < 10; i++) {
        replica_fixture_pass_time(fixture, 1000);
        conn_send_ping(conn, i + 1);
    }
    assert_true(space_must_wait(fixture->replica) && space_room(fixture->replica) != 0);
    set_disk(2 * MIB, 0);
    replica_fixture_run_until_idle(fixture);
    assert_ok(conn_result(conn));
}

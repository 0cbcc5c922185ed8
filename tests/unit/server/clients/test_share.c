/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/clients/share and usage, on the replica of an ensemble of one with a clock that the test moves.
 */
#include <stdio.h>

#include "server/base/state.h"
#include "server/clients/client.h"
#include "tests/lib/replica_fixture.h"

REPLICA_FIXTURE(0);

#define DISK_MS 20u /* how long the log takes in these tests */

static struct client_conn *with_file(const char *path)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    assert_ok(
        conn_ask(conn, REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_FILE, .mode = 0644)));
    conn->answer_count = 0;
    return conn;
}

static void send_write(struct client_conn *conn, const char *path, size_t bytes)
{
    static const uint8_t data[FILE_BYTES_MAX];

    conn_send(conn, REQUEST_WRITE(AT(path), .truncate = true, .append = wire_bytes(data, bytes)));
}

/* Returns the number of entries that reach the log without any time passing. They are then applied DISK_MS later. */
static uint64_t next_burst(struct replica_fixture *fixture)
{
    uint64_t before = fixture->last;

    fixture->delays_saves = true;
    replica_fixture_step(fixture, 3);
    uint64_t count = fixture->last - before;
    fixture->now_ms += DISK_MS;
    replica_fixture_finish_saves(fixture);
    fixture->delays_saves = true;
    replica_fixture_step(fixture, 3);
    return count;
}

TEST_F(a_light_write_does_not_queue_behind_all_work_of_a_heavy_client)
{
    struct client_conn *heavy = with_file("/heavy");
    struct client_conn *light = with_file("/light");

    for (size_t i = 0; i < 10; i++) {
        send_write(heavy, "/heavy", FILE_BYTES_MAX);
    }
    send_write(light, "/light", 1);
    assert_int_equal(next_burst(fixture), 1 + 1);
    assert_int_equal(light->answer_count, 1);
    assert_int_equal(heavy->answer_count, 1);
}

static void send_small_writes(struct client_conn *conn, const char *path, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        send_write(conn, path, 1);
    }
}

TEST_F(a_busy_client_never_waits_for_a_client_that_has_nothing_in_the_queue)
{
    struct client_conn *busy = with_file("/busy");
    struct client_conn *light = with_file("/light");

    for (size_t round = 0; round < 3; round++) {
        send_write(light, "/light", 1);
        assert_int_equal(next_burst(fixture), 1);
        send_small_writes(busy, "/busy", 24);
        assert_int_equal(next_burst(fixture), 24);
    }
}

TEST_F(the_window_grows_only_while_it_holds_commands_back)
{
    struct client_conn *conn = with_file("/file");

    for (size_t i = 0; i < 50; i++) {
        send_write(conn, "/file", 1);
        assert_int_equal(next_burst(fixture), 1);
    }
    conn->answer_count = 0;
    send_small_writes(conn, "/file", 24 + 48 + 96);
    assert_int_equal(next_burst(fixture), 24);
    (void)next_burst(fixture);
    assert_int_equal(conn->answer_count, 24 + 48);
}

TEST_F(the_window_shrinks_while_a_client_waits_behind_itself_and_grows_back_on_a_slow_disk)
{
    struct client_conn *conn = with_file("/file");
    uint64_t least = UINT64_MAX;
    uint64_t count = 0;

    /* The create was quick, so the disk's time looks like a queue until a lone write has shown it. */
    for (size_t round = 0; round < 10; round++) {
        size_t answered = conn->answer_count;
        for (size_t i = conn->client->waiting; i < 250; i++) {
            send_write(conn, "/file", 32 * KIB);
        }
        (void)next_burst(fixture);
        count = conn->answer_count - answered;
        least = count < least ? count : least;
    }
    assert_in_range(least, 1, 4);
    assert_in_range(count, 100, WORK_IN_FLIGHT_MAX / 8);
}

TEST_F(a_close_waits_behind_the_held_commands_of_its_session)
{
    struct client_conn *conn = with_file("/file");

    for (size_t i = 0; i < 6; i++) {
        send_write(conn, "/file", FILE_BYTES_MAX - i);
    }
    conn_send_close(conn);
    replica_fixture_run_until_idle(fixture);
    assert_int_equal(conn->answer_count, 7);
    assert_true(conn->closed);
    assert_int_equal(tree_data_bytes(fixture->replica->tree), FILE_BYTES_MAX - 5);
}

TEST_F(a_client_that_disconnects_leaves_nothing_behind)
{
    struct client_conn *conn = with_file("/file");
    const struct shares *shares = &fixture->replica->clients->shares;

    for (size_t i = 0; i < 6; i++) {
        send_write(conn, "/file", FILE_BYTES_MAX);
    }
    assert_int_equal(shares->held_count, 5);
    client_closed(fixture->replica, conn->client);
    conn->client = NULL;
    assert_int_equal(shares->held_count + shares->held_bytes + shares->growth_bytes, 0);
    assert_true(TAILQ_EMPTY(&shares->holding));
}

/* ---- usage ---- */

static void create(struct client_conn *conn, const char *path, uint32_t mode)
{
    assert_ok(conn_ask(conn, REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_DIR, .mode = mode)));
}

/* Returns the row of the first session, as `asker` sees it. */
static const Wire__Session *first_session(struct client_conn *asker)
{
    assert_ok(conn_ask(asker, REQUEST_SESSIONS(0)));
    return asker->answer->sessions[0];
}

static void assert_directory(const Wire__Session *session, const char *path)
{
    assert_int_equal(session->directory.len, strlen(path));
    assert_memory_equal(session->directory.data, path, strlen(path));
}

TEST_F(a_session_shows_its_nodes_and_the_directory_that_it_lately_changed_most)
{
    static const struct client_origin stranger = {.uid = 1000, .gid = 1000};
    struct client_conn *conn = conn_with_session(&admin_origin);
    char path[32];

    create(conn, "/secret", 0700);
    create(conn, "/secret/most", 0700);
    for (size_t i = 0; i < 20; i++) {
        (void)snprintf(path, sizeof path, "/secret/most/%zu", i);
        create(conn, path, 0700);
        if (i % 4 == 0) { /* more other directories than there are slots */
            (void)snprintf(path, sizeof path, "/secret/most/%zu/x", i);
            create(conn, path, 0700);
        }
    }
    assert_directory(first_session(conn), "/secret/most");
    assert_int_equal(first_session(conn_greet(conn_new(&stranger)))->directory.len, 0);

    Wire__RemoveOp *remove = REMOVE_OP(.at = AT("/secret/most/0/x"));
    Wire__CreateOp *make = CREATE_OP(.at = AT("/secret/new"), .kind = WIRE__KIND__KIND_DIR);
    Wire__Part *parts[] = {PART(REMOVE, remove, remove), PART(CREATE, create, make)};
    assert_ok(conn_ask(conn, REQUEST_MULTI(parts, 2)));
    assert_int_equal(first_session(conn)->changes, 28);
    assert_int_equal(first_session(conn)->nodes, 29);

    for (size_t i = 0; i < 6; i++) {
        replica_fixture_pass_time(fixture, 1000);
        (void)snprintf(path, sizeof path, "/%zu", i);
        create(conn, path, 0700);
    }
    assert_directory(first_session(conn), "/");
}

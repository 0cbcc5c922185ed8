/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that queued requests cost a replica linear time: the queue is not searched from the start for each request,
 * and a turn does not visit all waiting requests.
 */
#include <time.h>

#include "common/version.h"
#include "server/clients/client.h"
#include "server/native/watch.h"
#include "tests/lib/asker.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define FEW   1000u
#define MANY  (16u * FEW)
#define TURNS 200
#define TRIES 5

static int setup(void **state)
{
    return replica_fixture_begin(state,
                                 (struct replica_settings){.feature_level = FEATURE_LEVEL_MAX});
}

FIXTURE(struct replica_fixture, setup, replica_fixture_teardown);

static uint64_t processor_ns(void)
{
    struct timespec now = {0};

    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

/* Returns the cost of one of `count` items. It takes the best of several tries, because other programs share the
 * processor and its caches. */
static double cost_of_one(void (*each)(struct replica_fixture *fixture, size_t count),
                          struct replica_fixture *fixture, size_t count)
{
    uint64_t best_ns = UINT64_MAX;

    for (int i = 0; i < TRIES; i++) {
        uint64_t begin_ns = processor_ns();
        each(fixture, count);
        uint64_t ns = processor_ns() - begin_ns;
        best_ns = ns < best_ns ? ns : best_ns;
    }
    return (double)best_ns / (double)count;
}

static void expect_proportion(struct replica_fixture *fixture,
                              void (*each)(struct replica_fixture *fixture, size_t count))
{
    double few = cost_of_one(each, fixture, FEW);
    double many = cost_of_one(each, fixture, MANY);

    print_message("%.0f ns for one of %u, %.0f ns for one of %u\n", few, FEW, many, MANY);
    assert_true(many < 4 * few);
}

/* ---- reads that wait ---- */

static void ask_for(struct replica_fixture *fixture, struct client_conn *conn, uint64_t call,
                    uint64_t zxid)
{
    Wire__Request *request = WIRE(Request, request, .call = call, .zxid_seen = zxid,
                                  .body_case = WIRE__REQUEST__BODY_LOOKUP,
                                  .lookup = WIRE(LookupRead, lookup_read, .at = AT("/")));
    replica_fixture_send(fixture, conn, request);
}

static void sync_all(struct replica_fixture *fixture, size_t count)
{
    struct client_conn *conn = &fixture->conn[0];
    size_t before = conn->answer_count;

    for (size_t i = 0; i < count; i++) {
        replica_fixture_send_sync(fixture, conn, i + 1);
    }
    replica_fixture_turn(fixture);
    assert_int_equal(conn->answer_count - before, count);
}

TEST_F(syncs_take_linear_time)
{
    (void)replica_fixture_attached(fixture);
    expect_proportion(fixture, sync_all);
}

/* Queues reads that wait for an entry which never comes. */
static void turn_beside_many(struct replica_fixture *fixture, size_t count)
{
    struct client_conn *conn = &fixture->conn[0];

    while (conn->client->waiting < count) {
        ask_for(fixture, conn, 1, UINT64_MAX - conn->client->waiting);
    }
    for (size_t i = 0; i < TURNS; i++) {
        replica_fixture_turn(fixture);
    }
}

TEST_F(reads_that_wait_for_an_entry_do_not_slow_turns_down)
{
    double few = 0;
    double many = 0;

    (void)replica_fixture_attached(fixture);
    few = cost_of_one(turn_beside_many, fixture, FEW) * FEW;
    many = cost_of_one(turn_beside_many, fixture, MANY) * MANY;
    print_message("%.0f ns for %u turns beside %u, %.0f ns beside %u\n", few, TURNS, FEW, many,
                  MANY);
    assert_true(many < 4 * few);
}

TEST_F(reads_that_wait_for_the_disk_are_visited_in_batches)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    size_t before = conn->answer_count;

    fixture->is_far = true;
    for (size_t i = 0; i < FEW; i++) {
        ask_for(fixture, conn, i + 1, 0);
    }
    replica_fixture_turn(fixture);
    fixture->far_looks = 0;
    replica_fixture_turn(fixture);
    assert_in_range(fixture->far_looks, 1, ROWS_FETCHED_MAX);
    assert_int_equal(conn->answer_count, before);
    fixture->is_far = false;
    replica_fixture_turn(fixture);
    assert_int_equal(conn->answer_count - before, FEW);
}

TEST_F(only_one_read_of_a_slow_client_is_visited)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    size_t before = conn->answer_count;

    conn->is_slow = true;
    for (size_t i = 0; i < FEW; i++) {
        replica_fixture_send_sync(fixture, conn, i + 1);
    }
    replica_fixture_turn(fixture);
    fixture->room_looks = 0;
    replica_fixture_turn(fixture);
    assert_int_equal(fixture->room_looks, 1);
    assert_int_equal(conn->answer_count, before);
    conn->is_slow = false;
    replica_fixture_turn(fixture);
    assert_int_equal(conn->answer_count - before, FEW);
}

/* ---- many clients ---- */

static void promise_all(struct replica_fixture *fixture, size_t count)
{
    struct watches *watches = watches_new();
    struct watcher *watchers = calloc(count, sizeof(*watchers));
    uint64_t revoked = 0;

    (void)fixture;
    assert_non_null(watches);
    assert_non_null(watchers);
    for (size_t i = 0; i < 2 * count; i++) {
        assert_int_equal(watch_grant(watches, &watchers[i % count], 1, i + 1, &revoked), ERR_OK);
    }
    for (size_t i = 0; i < count; i++) {
        watch_forget(watches, &watchers[i], 1, UINT64_MAX);
    }
    assert_int_equal(watches_count(watches), 0);
    watches_free(watches);
    free(watchers);
}

TEST_F(mounts_that_cache_one_node_take_linear_time)
{
    expect_proportion(fixture, promise_all);
}

static void watch(struct replica_fixture *fixture, struct client_conn *conn)
{
    replica_fixture_hand_in(
        fixture, conn,
        TO_REPLICA(WATCH, watch, WIRE(Watch, watch, .watch = 1, .path = wire_bytes("/", 1))));
}

static void watch_all(struct replica_fixture *fixture, size_t count)
{
    struct client_conn *conns = calloc(count, sizeof(*conns));

    assert_non_null(conns);
    Wire__ToReplica *message =
        TO_REPLICA(WATCH_MORE, watch_more, WIRE(WatchMore, watch_more, .watch = 1));
    for (size_t i = 0; i < count; i++) {
        replica_fixture_connect(fixture, &conns[i]);
        watch(fixture, &conns[i]);
    }
    for (size_t i = 0; i < count; i++) {
        replica_fixture_hand_in(fixture, &conns[i], message);
    }
    for (size_t i = 0; i < count; i++) {
        client_closed(fixture->replica, conns[i].client);
    }
    free(conns);
}

TEST_F(clients_that_watch_files_take_linear_time)
{
    expect_proportion(fixture, watch_all);
}

TEST_F(clients_whose_rows_are_on_the_disk_are_visited_in_batches)
{
    replica_fixture_pass_time(fixture, 1500); /* The leader checks the level once a second. */
    for (size_t i = 0; i < CONNS_MAX; i++) {
        (void)asker_attached_at(fixture, i);
    }
    fixture->is_far = true;
    for (size_t i = 0; i < CONNS_MAX; i++) {
        asker_ask(fixture, &fixture->conn[i], ZK_EXISTS, "/");
    }
    replica_fixture_turn(fixture);
    fixture->far_looks = 0;
    replica_fixture_turn(fixture);
    assert_in_range(fixture->far_looks, 1, ROWS_FETCHED_MAX);
    fixture->is_far = false;
    replica_fixture_turn(fixture);
    for (size_t i = 0; i < CONNS_MAX; i++) {
        assert_int_not_equal(fixture->conn[i].bytes.len, 0);
    }
}

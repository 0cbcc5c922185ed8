/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests that queued requests cost a replica linear time: the queue is not searched from the start for each request,
 * and an iteration does not visit all waiting requests.
 */
#include <time.h>

#include "server/clients/client.h"
#include "server/native/promises.h"
#include "tests/lib/asker.h"

#define FEW        1000u
#define MANY       (16u * FEW)
#define ITERATIONS 200
#define TRIES      5
#define CLIENTS    100u
/* A search would make each of MANY items about 16 times as expensive as one of FEW. Page faults and cache misses alone can
 * give a factor of 4. */
#define RATIO_MAX 8

REPLICA_FIXTURE(0);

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

static void expect_linear_time(struct replica_fixture *fixture,
                               void (*each)(struct replica_fixture *fixture, size_t count))
{
    double few = cost_of_one(each, fixture, FEW);
    double many = cost_of_one(each, fixture, MANY);

    print_message("%.0f ns for one of %u, %.0f ns for one of %u\n", few, FEW, many, MANY);
    assert_true(many < RATIO_MAX * few);
}

/* ---- reads that wait ---- */

static void look_up(struct client_conn *conn, uint64_t zxid_seen)
{
    Wire__Request *request = REQUEST_LOOKUP(AT("/"));

    request->zxid_seen = zxid_seen;
    conn_send(conn, request);
}

static void sync_all(struct replica_fixture *fixture, size_t count)
{
    struct client_conn *conn = &fixture->conn[0];
    size_t before = conn->answer_count;

    for (size_t i = 0; i < count; i++) {
        conn_send(conn, REQUEST_SYNC());
    }
    replica_fixture_iteration(fixture);
    assert_int_equal(conn->answer_count - before, count);
}

TEST_F(syncs_take_linear_time)
{
    (void)conn_with_session(&admin_origin);
    expect_linear_time(fixture, sync_all);
}

/* Queues `count` reads that wait for a log entry which never comes, and then runs ITERATIONS iterations. */
static void iteration_beside_many(struct replica_fixture *fixture, size_t count)
{
    struct client_conn *conn = &fixture->conn[0];

    while (conn->client->waiting < count) {
        look_up(conn, UINT64_MAX - conn->client->waiting);
    }
    for (size_t i = 0; i < ITERATIONS; i++) {
        replica_fixture_iteration(fixture);
    }
}

TEST_F(reads_that_wait_for_an_entry_do_not_slow_turns_down)
{
    (void)conn_with_session(&admin_origin);
    double few = cost_of_one(iteration_beside_many, fixture, FEW) * FEW;
    double many = cost_of_one(iteration_beside_many, fixture, MANY) * MANY;
    print_message("%.0f ns for %u turns beside %u, %.0f ns beside %u\n", few, ITERATIONS, FEW, many,
                  MANY);
    assert_true(many < RATIO_MAX * few);
}

TEST_F(reads_that_wait_for_the_disk_are_visited_in_batches)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    fixture->is_cold = true;
    for (size_t i = 0; i < FEW; i++) {
        look_up(conn, 0);
    }
    replica_fixture_iteration(fixture);
    fixture->cold_looks = 0;
    replica_fixture_iteration(fixture);
    assert_in_range(fixture->cold_looks, 1, ROWS_FETCHED_MAX);
    assert_int_equal(conn->answer_count, 0);
    fixture->is_cold = false;
    replica_fixture_iteration(fixture);
    assert_int_equal(conn->answer_count, FEW);
}

TEST_F(only_one_read_of_a_slow_client_is_visited)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    conn->is_slow = true;
    for (size_t i = 0; i < FEW; i++) {
        conn_send(conn, REQUEST_SYNC());
    }
    replica_fixture_iteration(fixture);
    fixture->room_looks = 0;
    replica_fixture_iteration(fixture);
    assert_int_equal(fixture->room_looks, 1);
    assert_int_equal(conn->answer_count, 0);
    conn->is_slow = false;
    replica_fixture_iteration(fixture);
    assert_int_equal(conn->answer_count, FEW);
}

TEST_F(large_reads_wait_for_memory_in_order_and_small_ones_pass)
{
    static const uint8_t data[2 * SEND_PIECE_BYTES];
    struct client_conn *early = conn_with_session(&admin_origin);
    struct client_conn *late = conn_with_session(&admin_origin);

    assert_ok(conn_ask(early, REQUEST_CREATE(AT("/large"), .kind = WIRE__KIND__KIND_FILE,
                                             .data = wire_bytes(data, sizeof data))));
    early->answer_count = 0;
    early->is_overloaded = true;
    conn_send(early, REQUEST_DATA(AT("/large"), .bytes_max = FILE_BYTES_MAX));
    replica_fixture_iteration(fixture);
    conn_send(late, REQUEST_DATA(AT("/large"), .bytes_max = FILE_BYTES_MAX));
    assert_ok(conn_ask(
        late, REQUEST_DATA(AT("/large"), .offset = SEND_PIECE_BYTES, .bytes_max = FILE_BYTES_MAX)));
    assert_int_equal(early->answer_count + late->answer_count, 1);
    early->is_overloaded = false;
    replica_fixture_iteration(fixture);
    assert_int_equal(early->answer_count + late->answer_count, 3);
}

/* ---- many clients ---- */

static void promise_all(UNUSED struct replica_fixture *fixture, size_t count)
{
    struct promises *promises = promises_new();
    struct recipient *watchers = calloc(count, sizeof(*watchers));

    assert_non_null(promises);
    assert_non_null(watchers);
    for (size_t i = 0; i < 2 * count; i++) {
        (void)promise_grant(promises, &watchers[i % count], 1, i + 1);
    }
    for (size_t i = 0; i < count; i++) {
        promise_forget(promises, &watchers[i], 1, UINT64_MAX);
    }
    assert_int_equal(promises_count(promises), 0);
    promises_free(promises);
    free(watchers);
}

TEST_F(mounts_that_cache_one_node_take_linear_time)
{
    expect_linear_time(fixture, promise_all);
}

static void watch_all(struct replica_fixture *fixture, size_t count)
{
    struct client_conn *conns = calloc(count, sizeof(*conns));

    assert_non_null(conns);
    Wire__Watch *watch = WIRE(Watch, watch, .watch = 1, .path = wire_text("/"));
    Wire__WatchMore *more = WIRE(WatchMore, watch_more, .watch = 1);
    for (size_t i = 0; i < count; i++) {
        conns[i].client = client_opened(fixture->replica, &conns[i], &admin_origin);
        conn_hand_in(conn_greet(&conns[i]), TO_REPLICA(WATCH, watch, watch));
    }
    for (size_t i = 0; i < count; i++) {
        conn_hand_in(&conns[i], TO_REPLICA(WATCH_MORE, watch_more, more));
    }
    for (size_t i = 0; i < count; i++) {
        client_closed(fixture->replica, conns[i].client);
    }
    free(conns);
}

TEST_F(clients_that_watch_files_take_linear_time)
{
    expect_linear_time(fixture, watch_all);
}

TEST_F(clients_whose_rows_are_on_the_disk_are_visited_in_batches)
{
    for (size_t i = 0; i < CLIENTS; i++) {
        (void)asker_new();
    }
    fixture->is_cold = true;
    for (size_t i = 0; i < CLIENTS; i++) {
        ASK(&fixture->conn[i], ZK_EXISTS, "/");
    }
    replica_fixture_iteration(fixture);
    fixture->cold_looks = 0;
    replica_fixture_iteration(fixture);
    assert_in_range(fixture->cold_looks, 1, ROWS_FETCHED_MAX);
    fixture->is_cold = false;
    replica_fixture_iteration(fixture);
    for (size_t i = 0; i < CLIENTS; i++) {
        assert_int_not_equal(fixture->conn[i].bytes.len, 0);
    }
}

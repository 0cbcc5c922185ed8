/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the replica of an ensemble of one: sessions, leases, barriers and admission to the log.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/replica_fixture.h"
#include "tests/lib/test.h"

static int setup(void **state)
{
    return replica_fixture_begin(state, (struct replica_settings){.feature_level = FEATURE_BASE});
}

FIXTURE(struct replica_fixture, setup, replica_fixture_teardown);

static int setup_recovered(void **state)
{
    return replica_fixture_begin(
        state, (struct replica_settings){.feature_level = FEATURE_BASE, .recovered = true});
}

static int setup_with_large_files(void **state)
{
    return replica_fixture_begin(state,
                                 (struct replica_settings){.feature_level = FEATURE_ZOOKEEPER,
                                                           .file_bytes_max = FILE_BYTES_LIMIT});
}

static int setup_without_level(void **state)
{
    return replica_fixture_begin(state,
                                 (struct replica_settings){.feature_level = FEATURE_BASE,
                                                           .file_bytes_max = FILE_BYTES_LIMIT});
}

static int setup_with_guards(void **state)
{
    return replica_fixture_begin(state, (struct replica_settings){.feature_level = FEATURE_GUARDS});
}

static int setup_with_small_files(void **state)
{
    return replica_fixture_begin(state,
                                 (struct replica_settings){.feature_level = FEATURE_ZOOKEEPER});
}

/* ---- tests ---- */

TEST_F(a_close_that_is_refused_is_answered)
{
    struct client_conn *first = &fixture->conn[0];
    struct client_conn *second = &fixture->conn[1];
    replica_fixture_connect(fixture, first);
    replica_fixture_ask_session(fixture, first, NULL, "nonce of the 1st");
    replica_fixture_turn(fixture);
    replica_fixture_connect(fixture, second);
    replica_fixture_ask_session(fixture, second, first,
                                "nonce of the 2nd"); /* This command precedes the close. */
    replica_fixture_send_close(fixture, first, 77);
    replica_fixture_turn(fixture);
    assert_int_equal(second->opened_err, ERR_OK);
    assert_int_equal(second->epoch, 2);
    assert_int_equal(first->answer_count, 1);
    assert_int_equal(first->answer_call, 77);
    assert_int_equal(first->answer_err, ERR_SESSION_MOVED);
    assert_true(first->closed);
    assert_false(second->closed);
}

TEST_F(an_open_sent_again_on_another_connection_closes_the_first)
{
    struct client_conn *first = &fixture->conn[0];
    struct client_conn *second = &fixture->conn[1];
    replica_fixture_connect(fixture, first);
    replica_fixture_ask_session(fixture, first, NULL, "one nonce of two");
    replica_fixture_turn(fixture);
    replica_fixture_connect(fixture, second);
    replica_fixture_ask_session(fixture, second, NULL, "one nonce of two");
    replica_fixture_turn(fixture);
    assert_int_equal(second->opened_err, ERR_OK);
    assert_int_equal(second->session, first->session);
    assert_int_equal(second->epoch, first->epoch);
    assert_true(first->closed);
    replica_fixture_send_close(fixture, first, 1);
    replica_fixture_turn(fixture);
    assert_int_equal(first->answer_err, ERR_SESSION_MOVED);
    replica_fixture_send_close(fixture, second, 2);
    replica_fixture_turn(fixture);
    assert_int_equal(second->answer_err, ERR_OK);
}

TEST_F(a_read_barrier_of_a_leader_alone_is_answered_in_the_same_turn)
{
    struct client_conn *conn = &fixture->conn[0];
    replica_fixture_connect(fixture, conn);
    replica_fixture_send_sync(fixture, conn, 9);
    assert_int_equal(conn->answer_count, 0);
    (void)replica_turn(fixture->replica, fixture->now_ms, 0);
    assert_int_equal(conn->answer_count, 1);
    assert_int_equal(conn->answer_call, 9);
}

TEST_F(a_ping_is_confirmed_while_the_session_lives)
{
    struct client_conn *conn = &fixture->conn[0];
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, "0123456789abcdef");
    replica_fixture_turn(fixture);
    replica_fixture_send_ping(fixture, conn, 1);
    replica_fixture_pass_time(fixture, 200);
    assert_int_equal(conn->confirmed_ping, 1);
}

TEST_F(a_ping_is_not_confirmed_when_the_close_of_its_session_may_be_in_the_log)
{
    struct client_conn *conn = &fixture->conn[0];
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, "0123456789abcdef");
    replica_fixture_turn(fixture);
    fixture->holding = true; /* The close is proposed and not yet durable. */
    uint64_t last = fixture->last;
    replica_fixture_pass_time(fixture, TIMEOUT_MS + 200);
    assert_true(fixture->last > last);
    replica_fixture_send_ping(fixture, conn, 1);
    replica_fixture_pass_time(fixture, 500);
    assert_int_equal(conn->confirmed_ping, 0);
    fixture->holding = false;
    replica_fixture_turn(fixture);
    assert_true(conn->closed);
}

TEST_F(the_end_of_a_session_costs_no_other_session_its_lease)
{
    struct client_conn *ending = &fixture->conn[0];
    struct client_conn *living = &fixture->conn[1];
    replica_fixture_connect(fixture, ending);
    replica_fixture_ask_session(fixture, ending, NULL, "nonce of the 1st");
    replica_fixture_turn(fixture);
    replica_fixture_pass_time(fixture, TIMEOUT_MS - 200);
    replica_fixture_connect(fixture, living);
    replica_fixture_ask_session(fixture, living, NULL, "nonce of the 2nd");
    replica_fixture_turn(fixture);
    fixture->holding = true; /* The close is proposed and not yet durable. */
    replica_fixture_pass_time(fixture, 400);
    assert_false(ending->closed);
    replica_fixture_send_ping(fixture, ending, 1);
    replica_fixture_send_ping(fixture, living, 1);
    replica_fixture_pass_time(fixture, 200);
    assert_int_equal(ending->confirmed_ping, 0);
    assert_int_equal(living->confirmed_ping, 1);
}

TEST_F(a_stall_of_the_process_ends_no_session)
{
    struct client_conn *conn = &fixture->conn[0];
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, "0123456789abcdef");
    /* The leader processes the touch from opening the session. */
    replica_fixture_pass_time(fixture, 300);
    fixture->now_ms += 5 * TIMEOUT_MS;
    replica_fixture_turn(fixture);
    replica_fixture_pass_time(fixture, TIMEOUT_MS / 2);
    assert_false(conn->closed);
    replica_fixture_pass_time(fixture, TIMEOUT_MS);
    assert_true(conn->closed);
}

TEST_F(events_count_with_the_time_at_which_they_are_passed_in)
{
    struct client_conn *conn = &fixture->conn[0];
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, "0123456789abcdef");
    replica_fixture_pass_time(fixture, 300);
    fixture->now_ms += 5 * TIMEOUT_MS; /* A stall ends with a message, before the first turn. */
    replica_fixture_send_ping(fixture, conn, 1);
    replica_fixture_turn(fixture);
    replica_fixture_pass_time(fixture, TIMEOUT_MS - 200);
    assert_false(conn->closed);
    assert_int_equal(conn->confirmed_ping, 1);
}

TEST_WITH(a_replica_that_was_leaving_serves_as_an_ensemble_of_one, setup_recovered,
          replica_fixture_teardown)
{
    struct client_conn *conn = &fixture->conn[0];
    assert_true(replica_is_serving(fixture->replica));
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, "0123456789abcdef");
    replica_fixture_turn(fixture);
    assert_int_equal(conn->opened_count, 1);
    assert_int_equal(conn->opened_err, ERR_OK);
    assert_false(conn->closed);
}

/* ---- large files ---- */

static enum err send_stage(struct replica_fixture *fixture, struct client_conn *conn,
                           uint64_t sequence)
{
    replica_fixture_send_op(fixture, conn, sequence,
                            REQUEST_STAGE(1, .append = wire_bytes("x", 1))->op);
    return err_from_number(conn->answer_err);
}

static enum err send_truncate(struct replica_fixture *fixture, struct client_conn *conn,
                              uint64_t sequence, uint64_t bytes, uint64_t claimed_max)
{
    Wire__Op *op = REQUEST_WRITE(WIRE(Address, address, ), .truncate = true,
                                 .truncate_bytes = bytes, .bytes_max = claimed_max)
                       ->op;
    replica_fixture_send_op(fixture, conn, sequence, op);
    return err_from_number(conn->answer_err);
}

TEST_WITH(an_operation_that_some_replicas_do_not_know_is_refused_at_admission, setup_without_level,
          replica_fixture_teardown)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    uint64_t last = 0;
    assert_int_equal(conn->file_bytes_max, FILE_BYTES_MAX);
    last = fixture->last;
    assert_int_equal(send_stage(fixture, conn, 1), ERR_UNSUPPORTED);
    assert_int_equal(fixture->last, last); /* The command did not enter the log. */
    assert_int_equal(send_truncate(fixture, conn, 2, FILE_BYTES_MAX + 1ull, FILE_BYTES_LIMIT),
                     ERR_FILE_TOO_BIG);
}

TEST_WITH(a_replica_for_small_files_takes_no_parts_of_large_ones, setup_with_small_files,
          replica_fixture_teardown)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    assert_int_equal(conn->file_bytes_max, FILE_BYTES_MAX);
    assert_int_equal(send_stage(fixture, conn, 1), ERR_FILE_TOO_BIG);
    /* The replica's limit applies whatever limit the client names. */
    assert_int_equal(send_truncate(fixture, conn, 2, FILE_BYTES_MAX + 1ull, FILE_BYTES_LIMIT),
                     ERR_FILE_TOO_BIG);
    assert_int_equal(send_truncate(fixture, conn, 3, FILE_BYTES_MAX, 0), ERR_OK);
}

TEST_WITH(a_replica_for_large_files_lets_them_grow, setup_with_large_files,
          replica_fixture_teardown)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    assert_int_equal(conn->file_bytes_max, FILE_BYTES_LIMIT);
    assert_int_equal(send_stage(fixture, conn, 1), ERR_OK);
    assert_int_equal(send_truncate(fixture, conn, 2, FILE_BYTES_LIMIT, 0), ERR_OK);
    assert_int_equal(send_truncate(fixture, conn, 3, FILE_BYTES_LIMIT + 1ull, 0), ERR_FILE_TOO_BIG);
}

/* ---- writes that name a lock ---- */

static enum err write_under(struct replica_fixture *fixture, struct client_conn *conn,
                            uint64_t sequence, uint64_t fence)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    request.call = request.sequence = sequence;
    request.fence = fence;
    request.body_case = WIRE__REQUEST__BODY_OP;
    request.op = REQUEST_WRITE(WIRE(Address, address, ), .append = wire_bytes("x", 1))->op;
    replica_fixture_send(fixture, conn, &request);
    replica_fixture_turn(fixture);
    assert_int_equal(conn->answer_call, sequence);
    return err_from_number(conn->answer_err);
}

TEST_WITH(a_write_that_names_a_lock_is_refused_without_one, setup_with_guards,
          replica_fixture_teardown)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    uint64_t fence = conn->session + 1;
    assert_int_equal(write_under(fixture, conn, 1, 0), ERR_OK);
    assert_int_equal(write_under(fixture, conn, 2, fence), ERR_LOCK_LOST);
    Wire__Op *op = OP(LOCK, lock,
                      LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_FLOCK,
                              .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = UINT64_MAX));
    replica_fixture_send_op(fixture, conn, 3, op);
    assert_int_equal(conn->answer_err, ERR_OK);
    assert_int_equal(write_under(fixture, conn, 4, fence), ERR_OK);
    assert_int_equal(write_under(fixture, conn, 5, conn->session - 1), ERR_LOCK_LOST);
}

/* A replica of another version may not know that writes can name a lock. */
TEST_WITH(before_all_replicas_know_of_locks_in_writes_none_is_refused, setup_with_small_files,
          replica_fixture_teardown)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    assert_int_equal(write_under(fixture, conn, 1, 1), ERR_OK);
}

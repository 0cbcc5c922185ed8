/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the replica of an ensemble of one: listing sessions, killing them, and nodes that expire.
 */
#include "common/version.h"
#include "server/clients/client.h"
#include "server/native/native.h"
#include "tests/lib/messages.h"
#include "tests/lib/replica_fixture.h"
#include "tests/lib/test.h"

static int setup(void **state)
{
    return replica_fixture_begin(
        state, (struct replica_settings){.feature_level = FEATURE_ZOOKEEPER, .reap_ms = 1000});
}

FIXTURE(struct replica_fixture, setup, replica_fixture_teardown);

/* ---- requests ---- */

static void create(struct replica_fixture *fixture, struct client_conn *conn, uint64_t sequence,
                   const char *path, Wire__CreateOp *create_op)
{
    Wire__CreateOp dir = *create_op;
    dir.at = AT(path);
    dir.kind = WIRE__KIND__KIND_DIR;
    replica_fixture_send_op(fixture, conn, sequence, OP(CREATE, create, &dir));
    assert_int_equal(conn->answer_err, ERR_OK);
}

static void remove_path(struct replica_fixture *fixture, struct client_conn *conn,
                        uint64_t sequence, const char *path)
{
    replica_fixture_send_op(fixture, conn, sequence, REQUEST_REMOVE(AT(path))->op);
}

static enum err look_up(struct replica_fixture *fixture, struct client_conn *conn, const char *path)
{
    replica_fixture_send(fixture, conn, REQUEST_LOOKUP(AT(path)));
    return err_from_number(conn->answer_err);
}

static void list(struct replica_fixture *fixture, struct client_conn *conn, uint64_t after)
{
    replica_fixture_send(fixture, conn, REQUEST_SESSIONS(after));
    assert_int_equal(conn->answer_err, ERR_OK);
}

/* Sends the request without running a turn. */
static void ask_kill(struct replica_fixture *fixture, struct client_conn *conn, uint64_t session)
{
    Wire__Request *request =
        WIRE(Request, request, .call = 77, .body_case = WIRE__REQUEST__BODY_SESSION_KILL,
             .session_kill = WIRE(SessionKill, session_kill, .session = session));
    replica_fixture_send(fixture, conn, request);
}

static enum err kill(struct replica_fixture *fixture, struct client_conn *conn, uint64_t session)
{
    size_t count = conn->answer_count;
    ask_kill(fixture, conn, session);
    replica_fixture_turn(fixture);
    assert_int_equal(conn->answer_count, count + 1);
    assert_int_equal(conn->answer_call, 77);
    return err_from_number(conn->answer_err);
}

static struct client_conn *another(struct replica_fixture *fixture, size_t i, const char *nonce)
{
    struct client_conn *conn = &fixture->conn[i];
    replica_fixture_connect(fixture, conn);
    replica_fixture_ask_session(fixture, conn, NULL, nonce);
    replica_fixture_turn(fixture);
    assert_int_equal(conn->opened_err, ERR_OK);
    return conn;
}

/* ---- listing sessions ---- */

TEST_F(sessions_are_listed_with_their_nodes_and_locks)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp *ephemeral = CREATE_OP(.ephemeral = true);
    create(fixture, conn, 1, "/e", ephemeral);
    create(fixture, conn, 2, "/e/below", ephemeral);
    Wire__Op *op = OP(LOCK, lock,
                      LOCK_OP(.space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS,
                              .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = 1));
    replica_fixture_send_op(fixture, conn, 3, op);
    list(fixture, conn, 0);
    assert_int_equal(conn->session_count, 1);
    assert_true(conn->end);
    assert_int_equal(conn->first_session, conn->session);
    assert_int_equal(conn->first_ephemerals, 2);
    assert_int_equal(conn->first_locks, 1);
    assert_true(conn->first_is_here);
    assert_string_equal(conn->first_program, "test");
    list(fixture, conn, conn->session);
    assert_int_equal(conn->session_count, 0);
    assert_true(conn->end);
}

TEST_F(a_session_whose_client_has_gone_is_listed_without_it)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    struct client_conn *other = another(fixture, 1, "fedcba9876543210");
    client_closed(fixture->replica, conn->client);
    list(fixture, other, 0);
    assert_int_equal(other->session_count, 2);
    assert_int_equal(other->first_session, conn->session);
    assert_false(other->first_is_here);
    assert_string_equal(other->first_program, "");
}

TEST_F(more_sessions_than_a_page_are_listed_in_parts)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    size_t listed = 0;
    uint64_t after = 0;
    /* Write the session rows directly: the fixture's log is too short to open this many sessions. */
    for (unsigned i = 0; i < SESSIONS_PAGE_MAX; i++) {
        uint8_t key[9] = {'S'};
        static const uint8_t row[61] = {1};
        put_be64(key + 1, 1000 + i);
        fixture->kv.put(fixture->kv.context, key, sizeof key, row, sizeof row);
    }
    list(fixture, conn, after);
    assert_int_equal(conn->session_count, SESSIONS_PAGE_MAX);
    assert_false(conn->end);
    listed = conn->session_count;
    after = 1000 + SESSIONS_PAGE_MAX - 2; /* the last session listed */
    list(fixture, conn, after);
    assert_int_equal(conn->first_session, after + 1);
    assert_true(conn->end);
    assert_int_equal(listed + conn->session_count, SESSIONS_PAGE_MAX + 1);
}

/* ---- killing sessions ---- */

TEST_F(a_trusted_client_ends_the_session_of_another)
{
    struct client_conn *victim = replica_fixture_attached(fixture);
    struct client_conn *killer = another(fixture, 1, "fedcba9876543210");
    create(fixture, victim, 1, "/e", CREATE_OP(.ephemeral = true));
    assert_int_equal(kill(fixture, killer, victim->session), ERR_OK);
    assert_true(victim->closed);
    assert_false(killer->closed);
    assert_int_equal(look_up(fixture, killer, "/e"), ERR_NO_NODE);
    list(fixture, killer, 0);
    assert_int_equal(killer->session_count, 1);
    assert_int_equal(kill(fixture, killer, victim->session), ERR_SESSION_EXPIRED);
}

TEST_F(an_untrusted_client_ends_no_session_but_its_own)
{
    struct client_conn *victim = replica_fixture_attached(fixture);
    struct client_conn *stranger = another(fixture, 2, "fedcba9876543210");
    assert_int_equal(kill(fixture, stranger, victim->session), ERR_PERM);
    assert_int_equal(kill(fixture, stranger, 4711), ERR_PERM);
    assert_false(victim->closed);
}

TEST_F(a_client_that_is_attached_anew_in_time_stays)
{
    struct client_conn victim = *replica_fixture_attached(fixture);
    struct client_conn *killer = another(fixture, 1, "fedcba9876543210");
    struct client_conn *again = &fixture->conn[0];
    size_t count = 0;
    client_closed(fixture->replica, victim.client);
    replica_fixture_connect(fixture, again);
    count = killer->answer_count;
    /* Both requests arrive in one turn, the attach first. */
    replica_fixture_ask_session(fixture, again, &victim, "attached anew!!!");
    ask_kill(fixture, killer, victim.session);
    replica_fixture_turn(fixture);
    assert_int_equal(again->opened_err, ERR_OK);
    assert_int_equal(killer->answer_count, count + 1);
    assert_int_equal(killer->answer_err, ERR_SESSION_MOVED);
    assert_false(again->closed);
    assert_int_equal(kill(fixture, killer, victim.session), ERR_OK);
    assert_true(again->closed);
}

TEST_F(two_requests_to_end_the_same_session_are_both_answered)
{
    struct client_conn *killer = replica_fixture_attached(fixture);
    struct client_conn *victim = another(fixture, 1, "fedcba9876543210");
    size_t count = killer->answer_count;
    ask_kill(fixture, killer, victim->session);
    ask_kill(fixture, killer, victim->session);
    assert_int_equal(killer->answer_count, count + 1);
    assert_int_equal(killer->answer_err, ERR_BUSY);
    replica_fixture_turn(fixture);
    assert_int_equal(killer->answer_count, count + 2);
    assert_int_equal(killer->answer_err, ERR_OK);
}

/* A polite close and a kill of the same session have an answer each. */
TEST_F(a_client_that_closes_while_being_killed_is_answered_too)
{
    struct client_conn *killer = replica_fixture_attached(fixture);
    struct client_conn *victim = another(fixture, 1, "fedcba9876543210");
    size_t count = killer->answer_count;
    replica_fixture_send_close(fixture, victim, 5);
    ask_kill(fixture, killer, victim->session);
    replica_fixture_turn(fixture);
    assert_int_equal(victim->answer_call, 5);
    assert_int_equal(victim->answer_err, ERR_OK);
    assert_int_equal(killer->answer_count, count + 1);
    assert_int_equal(killer->answer_err, ERR_OK);
}

/* ---- nodes that expire ---- */

TEST_F(the_leader_removes_an_empty_container)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    create(fixture, conn, 1, "/c", CREATE_OP(.container = true));
    create(fixture, conn, 2, "/c/a", CREATE_OP());
    for (unsigned i = 0; i < 3; i++) {
        replica_fixture_pass_time(fixture, 500);
        replica_fixture_send_ping(fixture, conn, i + 1);
    }
    assert_int_equal(look_up(fixture, conn, "/c"), ERR_OK);
    remove_path(fixture, conn, 3, "/c/a");
    assert_int_not_equal(conn->answer_ino, 0);
    assert_int_equal(look_up(fixture, conn, "/c"), ERR_OK);
    replica_fixture_pass_time(fixture, 1100);
    assert_int_equal(look_up(fixture, conn, "/c"), ERR_NO_NODE);
}

TEST_F(the_leader_removes_a_node_whose_time_to_live_has_passed)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp *ttl = CREATE_OP(.ttl_ms = 500);
    create(fixture, conn, 1, "/t", ttl);
    ttl->ttl_ms = 500000;
    create(fixture, conn, 2, "/u", ttl);
    replica_fixture_pass_time(fixture, 1600);
    assert_int_equal(look_up(fixture, conn, "/t"), ERR_NO_NODE);
    assert_int_equal(look_up(fixture, conn, "/u"), ERR_OK);
}

TEST_F(nothing_goes_into_the_log_while_nothing_is_due)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    uint64_t last = 0;
    create(fixture, conn, 1, "/t", CREATE_OP(.ttl_ms = 500000));
    last = fixture->last;
    for (unsigned i = 0; i < 5; i++) {
        replica_fixture_pass_time(fixture, 1000);
        replica_fixture_send_ping(fixture, conn, i + 1);
    }
    assert_int_equal(fixture->last, last);
}

/* Only the leader may request such a removal. */
TEST_F(a_client_cannot_have_nodes_removed_as_due)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    uint64_t ino = 1;
    Wire__ToReplica *message =
        TO_REPLICA(REQUEST, request,
                   WIRE(Request, request, .sequence = 1, .body_case = WIRE__REQUEST__BODY_OP,
                        .op = OP(REAP, reap, WIRE(ReapOp, reap_op, .inos = &ino, .n_inos = 1))));
    assert_int_equal(native_message(fixture->replica, conn->client, message), ERR_MALFORMED);
}

/* ---- quotas ---- */

static enum err ask_space(struct replica_fixture *fixture, struct client_conn *conn,
                          const char *path)
{
    Wire__StatfsRead statfs = WIRE__STATFS_READ__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    if (path != NULL) {
        at.path = wire_bytes(path, strlen(path));
        statfs.at = &at;
    }
    replica_fixture_send(fixture, conn, REQUEST(STATFS, statfs, &statfs));
    return err_from_number(conn->answer_err);
}

static void ask_attributes(struct replica_fixture *fixture, struct client_conn *conn,
                           const char *path)
{
    replica_fixture_send(fixture, conn, REQUEST_XATTRS(AT(path)));
    assert_int_equal(conn->answer_err, ERR_OK);
}

TEST_F(statfs_reports_the_quota_above_a_node)
{
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp dir = WIRE__CREATE_OP__INIT;
    create(fixture, conn, 1, "/q", &dir);
    create(fixture, conn, 2, "/q/a", &dir);
    replica_fixture_send_op(fixture, conn, 3,
                            REQUEST_QUOTA(AT("/q"), .set_nodes = true, .nodes_max = 7)->op);
    assert_int_equal(conn->answer_err, ERR_OK);
    assert_int_equal(ask_space(fixture, conn, "/q/a"), ERR_OK);
    assert_true(conn->has_quota);
    assert_int_equal(conn->quota_nodes, 1);
    assert_int_equal(conn->quota_nodes_max, 7);
    ask_attributes(fixture, conn, "/q");
    assert_int_equal(conn->quota_nodes_max, 7);
    assert_int_equal(ask_space(fixture, conn, "/"), ERR_OK);
    assert_false(conn->has_quota);
    assert_int_equal(ask_space(fixture, conn, NULL), ERR_OK);
    assert_false(conn->has_quota);
    ask_attributes(fixture, conn, "/");
    assert_false(conn->has_quota);
    assert_int_equal(ask_space(fixture, conn, "/none"), ERR_NO_NODE);
}

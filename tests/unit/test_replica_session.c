/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica of an ensemble of one: who is there, who is sent away, and what goes by itself.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/version.h"
#include "server/clients/client.h"
#include "server/native/native.h"
#include "tests/lib/replica_fixture.h"

static int setup(void **state)
{
    return replica_fixture_begin(
        state, (struct replica_settings){.feature_level = FEATURE_ZOOKEEPER, .reap_ms = 1000});
}

/* ---- requests ---- */

static void create(struct replica_fixture *fixture, struct client_conn *conn, uint64_t sequence,
                   const char *path, Wire__CreateOp *create_op)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    at.path = wire_bytes(path, strlen(path));
    create_op->at = &at;
    create_op->kind = WIRE__KIND__KIND_DIR;
    op.body_case = WIRE__OP__BODY_CREATE;
    op.create = create_op;
    replica_fixture_send_op(fixture, conn, sequence, &op);
    assert_int_equal(conn->answer_err, ERR_OK);
}

static void remove_path(struct replica_fixture *fixture, struct client_conn *conn,
                        uint64_t sequence, const char *path)
{
    Wire__Op op = WIRE__OP__INIT;
    Wire__RemoveOp remove = WIRE__REMOVE_OP__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    at.path = wire_bytes(path, strlen(path));
    remove.at = &at;
    op.body_case = WIRE__OP__BODY_REMOVE;
    op.remove = &remove;
    replica_fixture_send_op(fixture, conn, sequence, &op);
}

static enum err look_up(struct replica_fixture *fixture, struct client_conn *conn, const char *path)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    Wire__LookupRead lookup = WIRE__LOOKUP_READ__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    at.path = wire_bytes(path, strlen(path));
    lookup.at = &at;
    request.body_case = WIRE__REQUEST__BODY_LOOKUP;
    request.lookup = &lookup;
    replica_fixture_send(fixture, conn, &request);
    return err_from_number(conn->answer_err);
}

static void list(struct replica_fixture *fixture, struct client_conn *conn, uint64_t after)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    Wire__SessionsRead sessions = WIRE__SESSIONS_READ__INIT;
    sessions.after = after;
    request.body_case = WIRE__REQUEST__BODY_SESSIONS;
    request.sessions = &sessions;
    replica_fixture_send(fixture, conn, &request);
    assert_int_equal(conn->answer_err, ERR_OK);
}

/* Does not turn. */
static void ask_kill(struct replica_fixture *fixture, struct client_conn *conn, uint64_t session)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    Wire__SessionKill kill = WIRE__SESSION_KILL__INIT;
    kill.session = session;
    request.call = 77;
    request.body_case = WIRE__REQUEST__BODY_SESSION_KILL;
    request.session_kill = &kill;
    replica_fixture_send(fixture, conn, &request);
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

/* ---- who is there ---- */

static void sessions_are_listed_with_what_they_have(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp ephemeral = WIRE__CREATE_OP__INIT;
    Wire__Op op = WIRE__OP__INIT;
    Wire__LockOp lock = WIRE__LOCK_OP__INIT;
    ephemeral.ephemeral = true;
    create(fixture, conn, 1, "/e", &ephemeral);
    create(fixture, conn, 2, "/e/below", &ephemeral);
    lock.space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS;
    lock.type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE;
    lock.end = 1;
    op.body_case = WIRE__OP__BODY_LOCK;
    op.lock = &lock;
    replica_fixture_send_op(fixture, conn, 3, &op);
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

static void a_session_whose_client_has_gone_is_listed_without_it(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    struct client_conn *other = another(fixture, 1, "fedcba9876543210");
    client_closed(fixture->replica, conn->client);
    list(fixture, other, 0);
    assert_int_equal(other->session_count, 2);
    assert_int_equal(other->first_session, conn->session);
    assert_false(other->first_is_here);
    assert_string_equal(other->first_program, "");
}

static void more_sessions_than_a_page_are_listed_in_parts(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    size_t listed = 0;
    uint64_t after = 0;
    /* As they would come from other clients; the log of the fixture ends before so many. */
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
    after = 1000 + SESSIONS_PAGE_MAX - 2; /* behind the last one listed */
    list(fixture, conn, after);
    assert_int_equal(conn->first_session, after + 1);
    assert_true(conn->end);
    assert_int_equal(listed + conn->session_count, SESSIONS_PAGE_MAX + 1);
}

/* ---- who is sent away ---- */

static void a_trusted_client_ends_the_session_of_another(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *victim = replica_fixture_attached(fixture);
    struct client_conn *killer = another(fixture, 1, "fedcba9876543210");
    Wire__CreateOp ephemeral = WIRE__CREATE_OP__INIT;
    ephemeral.ephemeral = true;
    create(fixture, victim, 1, "/e", &ephemeral);
    assert_int_equal(kill(fixture, killer, victim->session), ERR_OK);
    assert_true(victim->closed);
    assert_false(killer->closed);
    assert_int_equal(look_up(fixture, killer, "/e"), ERR_NO_NODE);
    list(fixture, killer, 0);
    assert_int_equal(killer->session_count, 1);
    assert_int_equal(kill(fixture, killer, victim->session), ERR_SESSION_EXPIRED);
}

static void others_end_no_session_but_their_own(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *victim = replica_fixture_attached(fixture);
    struct client_conn *stranger = another(fixture, 2, "fedcba9876543210");
    assert_int_equal(kill(fixture, stranger, victim->session), ERR_PERM);
    assert_int_equal(kill(fixture, stranger, 4711), ERR_PERM);
    assert_false(victim->closed);
}

static void a_client_that_is_attached_anew_in_time_stays(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn victim = *replica_fixture_attached(fixture);
    struct client_conn *killer = another(fixture, 1, "fedcba9876543210");
    struct client_conn *again = &fixture->conn[0];
    size_t count = 0;
    client_closed(fixture->replica, victim.client);
    replica_fixture_connect(fixture, again);
    count = killer->answer_count;
    /* Both into one turn: the attach comes first. */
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

static void two_that_ask_for_the_same_end_are_both_answered(void **state)
{
    struct replica_fixture *fixture = *state;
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
static void who_closes_while_being_killed_is_answered_too(void **state)
{
    struct replica_fixture *fixture = *state;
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

/* ---- what goes by itself ---- */

static void the_leader_removes_an_empty_container(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp container = WIRE__CREATE_OP__INIT;
    Wire__CreateOp child = WIRE__CREATE_OP__INIT;
    container.container = true;
    create(fixture, conn, 1, "/c", &container);
    create(fixture, conn, 2, "/c/a", &child);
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

static void the_leader_removes_what_has_outlived_its_time(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp ttl = WIRE__CREATE_OP__INIT;
    ttl.ttl_ms = 500;
    create(fixture, conn, 1, "/t", &ttl);
    ttl.ttl_ms = 500000;
    create(fixture, conn, 2, "/u", &ttl);
    replica_fixture_pass_time(fixture, 1600);
    assert_int_equal(look_up(fixture, conn, "/t"), ERR_NO_NODE);
    assert_int_equal(look_up(fixture, conn, "/u"), ERR_OK);
}

static void nothing_goes_into_the_log_while_nothing_is_due(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp ttl = WIRE__CREATE_OP__INIT;
    uint64_t last = 0;
    ttl.ttl_ms = 500000;
    create(fixture, conn, 1, "/t", &ttl);
    last = fixture->last;
    for (unsigned i = 0; i < 5; i++) {
        replica_fixture_pass_time(fixture, 1000);
        replica_fixture_send_ping(fixture, conn, i + 1);
    }
    assert_int_equal(fixture->last, last);
}

/* Only the ensemble itself may ask for it. */
static void a_client_cannot_have_nodes_removed_as_due(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__ToReplica message = WIRE__TO_REPLICA__INIT;
    Wire__Request request = WIRE__REQUEST__INIT;
    Wire__Op op = WIRE__OP__INIT;
    Wire__ReapOp reap = WIRE__REAP_OP__INIT;
    uint64_t ino = 1;
    reap.inos = &ino;
    reap.n_inos = 1;
    op.body_case = WIRE__OP__BODY_REAP;
    op.reap = &reap;
    request.sequence = 1;
    request.body_case = WIRE__REQUEST__BODY_OP;
    request.op = &op;
    message.body_case = WIRE__TO_REPLICA__BODY_REQUEST;
    message.request = &request;
    assert_int_equal(native_message(fixture->replica, conn->client, &message), ERR_MALFORMED);
}

/* ---- quotas ---- */

static enum err ask_space(struct replica_fixture *fixture, struct client_conn *conn,
                          const char *path)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    Wire__StatfsRead statfs = WIRE__STATFS_READ__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    if (path != NULL) {
        at.path = wire_bytes(path, strlen(path));
        statfs.at = &at;
    }
    request.body_case = WIRE__REQUEST__BODY_STATFS;
    request.statfs = &statfs;
    replica_fixture_send(fixture, conn, &request);
    return err_from_number(conn->answer_err);
}

static void ask_attributes(struct replica_fixture *fixture, struct client_conn *conn,
                           const char *path)
{
    Wire__Request request = WIRE__REQUEST__INIT;
    Wire__XattrsRead xattrs = WIRE__XATTRS_READ__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    at.path = wire_bytes(path, strlen(path));
    xattrs.at = &at;
    request.body_case = WIRE__REQUEST__BODY_XATTRS;
    request.xattrs = &xattrs;
    replica_fixture_send(fixture, conn, &request);
    assert_int_equal(conn->answer_err, ERR_OK);
}

static void the_quota_that_a_node_lies_under_is_told(void **state)
{
    struct replica_fixture *fixture = *state;
    struct client_conn *conn = replica_fixture_attached(fixture);
    Wire__CreateOp dir = WIRE__CREATE_OP__INIT;
    Wire__Op op = WIRE__OP__INIT;
    Wire__QuotaOp quota = WIRE__QUOTA_OP__INIT;
    Wire__Address at = WIRE__ADDRESS__INIT;
    create(fixture, conn, 1, "/q", &dir);
    create(fixture, conn, 2, "/q/a", &dir);
    at.path = wire_bytes("/q", 2);
    quota.at = &at;
    quota.set_nodes = true;
    quota.nodes_max = 7;
    op.body_case = WIRE__OP__BODY_QUOTA;
    op.quota = &quota;
    replica_fixture_send_op(fixture, conn, 3, &op);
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

#define test(name) cmocka_unit_test_setup_teardown(name, setup, replica_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        test(sessions_are_listed_with_what_they_have),
        test(a_session_whose_client_has_gone_is_listed_without_it),
        test(more_sessions_than_a_page_are_listed_in_parts),
        test(a_trusted_client_ends_the_session_of_another),
        test(others_end_no_session_but_their_own),
        test(a_client_that_is_attached_anew_in_time_stays),
        test(two_that_ask_for_the_same_end_are_both_answered),
        test(who_closes_while_being_killed_is_answered_too),
        test(the_leader_removes_an_empty_container),
        test(the_leader_removes_what_has_outlived_its_time),
        test(nothing_goes_into_the_log_while_nothing_is_due),
        test(a_client_cannot_have_nodes_removed_as_due),
        test(the_quota_that_a_node_lies_under_is_told),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}

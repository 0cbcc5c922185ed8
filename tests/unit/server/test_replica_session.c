/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of sessions at the replica of an ensemble of one: leases, listing and killing sessions, and nodes that expire.
 */
#include "server/clients/client.h"
#include "tests/lib/replica_fixture.h"

REPLICA_FIXTURE(.reap_ms = 1000);

#define MKDIR(conn, path, ...) \
    assert_ok(conn_ask(conn, REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_DIR, __VA_ARGS__)))

static enum err look_up(struct client_conn *conn, const char *path)
{
    return conn_ask(conn, REQUEST_LOOKUP(AT(path)));
}

/* ---- opening and closing ---- */

TEST_F(a_refused_close_is_answered)
{
    struct client_conn *first = conn_with_session(&admin_origin);
    struct client_conn *second = conn_greet(conn_new(&admin_origin));

    conn_ask_session(second, first, "nonce of the 2nd");
    conn_send_close(first);
    replica_fixture_iteration(fixture);
    assert_ok(second->opened_err);
    assert_int_equal(second->epoch, 2);
    assert_int_equal(first->answer_count, 1);
    assert_int_equal(conn_result(first), ERR_SESSION_MOVED);
    assert_true(first->closed);
    assert_false(second->closed);
}

TEST_F(an_open_repeated_on_another_connection_closes_the_first)
{
    struct client_conn *first = conn_greet(conn_new(&admin_origin));
    struct client_conn *second = conn_greet(conn_new(&admin_origin));

    conn_ask_session(first, NULL, "one nonce of two");
    replica_fixture_iteration(fixture);
    conn_ask_session(second, NULL, "one nonce of two");
    replica_fixture_iteration(fixture);
    assert_ok(second->opened_err);
    assert_int_equal(second->session, first->session);
    assert_int_equal(second->epoch, first->epoch);
    assert_true(first->closed);
    conn_send_close(first);
    replica_fixture_iteration(fixture);
    assert_int_equal(conn_result(first), ERR_SESSION_MOVED);
    conn_send_close(second);
    replica_fixture_iteration(fixture);
    assert_ok(conn_result(second));
}

/* ---- leases ---- */

TEST_F(a_ping_is_confirmed_while_the_session_lives)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    conn_send_ping(conn, 1);
    replica_fixture_pass_time(fixture, 200);
    assert_int_equal(conn->confirmed_ping, 1);
}

TEST_F(pings_count_before_the_attach_is_applied_but_only_with_the_password)
{
    struct client_conn owner = *conn_with_session(&admin_origin);
    struct client_conn *moved = conn_greet(conn_new(&admin_origin));
    struct client_conn *stranger = conn_greet(conn_new(&admin_origin));

    fixture->delays_saves = true;
    conn_ask_session(moved, &owner, "the nonce of one");
    owner.password[0] ^= 1;
    conn_ask_session(stranger, &owner, "the nonce of two");
    conn_send_ping(moved, 1);
    conn_send_ping(stranger, 1);
    replica_fixture_pass_time(fixture, 200);
    assert_int_equal(moved->opened_count, 0);
    assert_int_equal(moved->confirmed_ping, 1);
    assert_int_equal(stranger->confirmed_ping, 0);
}

TEST_F(a_ping_is_not_confirmed_when_its_session_may_be_closed)
{
    struct client_conn *conn = conn_with_session(&admin_origin);
    uint64_t last = fixture->last;

    fixture->delays_saves = true; /* The close is proposed and not yet durable. */
    replica_fixture_pass_time(fixture, TIMEOUT_MS + 200);
    assert_true(fixture->last > last);
    conn_send_ping(conn, 1);
    replica_fixture_pass_time(fixture, 500);
    assert_int_equal(conn->confirmed_ping, 0);
    fixture->delays_saves = false;
    replica_fixture_iteration(fixture);
    assert_true(conn->closed);
}

TEST_F(the_end_of_a_session_costs_no_other_session_its_lease)
{
    struct client_conn *ending = conn_with_session(&admin_origin);
    replica_fixture_pass_time(fixture, TIMEOUT_MS - 200);
    struct client_conn *living = conn_with_session(&admin_origin);

    fixture->delays_saves = true; /* The close is proposed and not yet durable. */
    replica_fixture_pass_time(fixture, 400);
    assert_false(ending->closed);
    conn_send_ping(ending, 1);
    conn_send_ping(living, 1);
    replica_fixture_pass_time(fixture, 200);
    assert_int_equal(ending->confirmed_ping, 0);
    assert_int_equal(living->confirmed_ping, 1);
}

TEST_F(a_stall_of_the_process_ends_no_session)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    /* Opening the session has touched it. Let the leader process that touch first. */
    replica_fixture_pass_time(fixture, 300);
    fixture->now_ms += 5 * TIMEOUT_MS;
    replica_fixture_iteration(fixture);
    replica_fixture_pass_time(fixture, TIMEOUT_MS / 2);
    assert_false(conn->closed);
    replica_fixture_pass_time(fixture, TIMEOUT_MS);
    assert_true(conn->closed);
}

TEST_F(a_ping_that_ends_a_stall_counts_from_its_arrival)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    replica_fixture_pass_time(fixture, 300);
    fixture->now_ms += 5 * TIMEOUT_MS;
    conn_send_ping(conn, 1);
    replica_fixture_iteration(fixture);
    replica_fixture_pass_time(fixture, TIMEOUT_MS - 200);
    assert_false(conn->closed);
    assert_int_equal(conn->confirmed_ping, 1);
}

/* ---- listing sessions ---- */

/* Checks the size of a page of sessions and whether it is the last one. Returns its first session, or NULL. */
static const Wire__Session *list(struct client_conn *conn, uint64_t after, size_t count, bool end)
{
    assert_ok(conn_ask(conn, REQUEST_SESSIONS(after)));
    assert_int_equal(conn->answer->n_sessions, count);
    assert_int_equal(conn->answer->end, end);
    return count != 0 ? conn->answer->sessions[0] : NULL;
}

TEST_F(sessions_are_listed_with_their_nodes_and_locks)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    MKDIR(conn, "/e", .ephemeral = true);
    MKDIR(conn, "/e/below", .ephemeral = true);
    assert_ok(conn_ask(conn, REQUEST_LOCK(0, .space = WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS,
                                          .type = WIRE__LOCK_TYPE__LOCK_TYPE_WRITE, .end = 1)));
    const Wire__Session *session = list(conn, 0, 1, /* end */ true);
    assert_int_equal(session->id, conn->session);
    assert_int_equal(session->ephemerals, 2);
    assert_int_equal(session->locks, 1);
    assert_true(session->is_here);
    assert_text(session->program, "test");
    (void)list(conn, conn->session, 0, /* end */ true);
}

TEST_F(a_session_whose_client_has_gone_is_listed_with_its_stored_name)
{
    struct client_conn *conn = conn_with_session(&admin_origin);
    struct client_conn *other = conn_with_session(&admin_origin);

    client_closed(fixture->replica, conn->client);
    const Wire__Session *session = list(other, 0, 2, /* end */ true);
    assert_int_equal(session->id, conn->session);
    assert_false(session->is_here);
    assert_text(session->program, "test");
}

TEST_F(many_sessions_are_listed_in_pages)
{
    struct client_conn *conn = conn_with_session(&admin_origin);
    const uint64_t last_listed = 1000 + SESSIONS_PAGE_MAX - 2;

    /* Write the session rows directly: the fixture's log is too short to open this many sessions. */
    for (unsigned i = 0; i < SESSIONS_PAGE_MAX; i++) {
        uint8_t key[9] = {'S'};
        static const uint8_t row[61] = {1};
        put_be64(key + 1, 1000 + i);
        fixture->kv.put(fixture->kv.context, key, sizeof key, row, sizeof row);
    }
    (void)list(conn, 0, SESSIONS_PAGE_MAX, /* end */ false);
    assert_int_equal(list(conn, last_listed, 1, /* end */ true)->id, last_listed + 1);
}

/* ---- killing sessions ---- */

TEST_F(a_trusted_client_kills_the_session_of_another)
{
    struct client_conn *victim = conn_with_session(&admin_origin);
    struct client_conn *killer = conn_with_session(&admin_origin);

    MKDIR(victim, "/e", .ephemeral = true);
    assert_ok(conn_ask(killer, REQUEST_SESSION_KILL(victim->session)));
    assert_true(victim->closed);
    assert_false(killer->closed);
    assert_int_equal(look_up(killer, "/e"), ERR_NO_NODE);
    (void)list(killer, 0, 1, /* end */ true);
    assert_int_equal(conn_ask(killer, REQUEST_SESSION_KILL(victim->session)), ERR_SESSION_EXPIRED);
}

TEST_F(an_untrusted_client_kills_no_other_session)
{
    struct client_conn *victim = conn_with_session(&admin_origin);
    struct client_conn *stranger = conn_with_session(&(struct client_origin){.address = "test"});

    assert_int_equal(conn_ask(stranger, REQUEST_SESSION_KILL(victim->session)), ERR_PERM);
    assert_int_equal(conn_ask(stranger, REQUEST_SESSION_KILL(4711)), ERR_PERM);
    assert_false(victim->closed);
}

TEST_F(a_client_that_reattaches_just_before_a_kill_survives_it)
{
    struct client_conn *victim = conn_with_session(&admin_origin);
    struct client_conn *killer = conn_with_session(&admin_origin);
    struct client_conn *again = conn_greet(conn_new(&admin_origin));

    client_closed(fixture->replica, victim->client);
    conn_ask_session(again, victim, "attached anew!!!");
    assert_int_equal(conn_ask(killer, REQUEST_SESSION_KILL(victim->session)), ERR_SESSION_MOVED);
    assert_ok(again->opened_err);
    assert_false(again->closed);
    assert_ok(conn_ask(killer, REQUEST_SESSION_KILL(victim->session)));
    assert_true(again->closed);
}

TEST_F(two_kills_of_the_same_session_are_both_answered)
{
    struct client_conn *killer = conn_with_session(&admin_origin);
    struct client_conn *victim = conn_with_session(&admin_origin);

    conn_send(killer, REQUEST_SESSION_KILL(victim->session));
    conn_send(killer, REQUEST_SESSION_KILL(victim->session));
    assert_int_equal(killer->answer_count, 1);
    assert_int_equal(killer->answer->err, ERR_BUSY);
    replica_fixture_iteration(fixture);
    assert_int_equal(killer->answer_count, 2);
    assert_ok(killer->answer->err);
}

TEST_F(a_close_and_a_kill_of_the_same_session_are_both_answered)
{
    struct client_conn *killer = conn_with_session(&admin_origin);
    struct client_conn *victim = conn_with_session(&admin_origin);

    conn_send_close(victim);
    assert_ok(conn_ask(killer, REQUEST_SESSION_KILL(victim->session)));
    assert_ok(conn_result(victim));
}

/* ---- nodes that expire ---- */

/* Lets `count` times `ms` pass, and keeps the client's session alive. */
static void wait_alive(struct client_conn *conn, unsigned count, uint64_t ms)
{
    for (unsigned i = 1; i <= count; i++) {
        replica_fixture_pass_time(the_fixture, ms);
        conn_send_ping(conn, i);
    }
}

TEST_F(the_leader_removes_an_empty_container)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    MKDIR(conn, "/c", .container = true);
    MKDIR(conn, "/c/a", .container = false);
    wait_alive(conn, 3, 500);
    assert_ok(look_up(conn, "/c"));
    assert_ok(conn_ask(conn, REQUEST_REMOVE(AT("/c/a"))));
    assert_int_not_equal(conn->answer->removed_ino, 0);
    assert_ok(look_up(conn, "/c"));
    replica_fixture_pass_time(fixture, 1100);
    assert_int_equal(look_up(conn, "/c"), ERR_NO_NODE);
}

TEST_F(the_leader_removes_a_node_whose_time_to_live_has_passed)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    MKDIR(conn, "/t", .ttl_ms = 500);
    MKDIR(conn, "/u", .ttl_ms = 500000);
    replica_fixture_pass_time(fixture, 1600);
    assert_int_equal(look_up(conn, "/t"), ERR_NO_NODE);
    assert_ok(look_up(conn, "/u"));
}

TEST_REPLICA(a_node_outlives_its_time_to_live_by_at_most_one_interval, .reap_ms = 2000)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    /* Each round begins at another point of the interval. */
    for (unsigned round = 0; round < 8; round++) {
        wait_alive(conn, round, 100);
        MKDIR(conn, "/t", .ttl_ms = 300);
        wait_alive(conn, 3, 100);
        assert_ok(look_up(conn, "/t"));
        wait_alive(conn, 20, 100);
        assert_int_equal(look_up(conn, "/t"), ERR_NO_NODE);
    }
}

TEST_F(the_log_does_not_grow_while_no_node_expires)
{
    struct client_conn *conn = conn_with_session(&admin_origin);

    MKDIR(conn, "/t", .ttl_ms = 500000);
    wait_alive(conn, 1,
               1000); /* One entry notes the tree's age at which the time to live begins. */
    uint64_t last = fixture->last;
    wait_alive(conn, 5, 1000);
    assert_int_equal(fixture->last, last);
}

TEST_F(only_the_leader_may_remove_nodes_as_expired)
{
    struct client_conn *conn = conn_with_session(&admin_origin);
    Wire__ReapOp *reap = WIRE(ReapOp, reap_op, .inos = &(uint64_t){1}, .n_inos = 1);

    assert_int_equal(conn_ask(conn, REQUEST_OP(REAP, reap, reap)), ERR_MALFORMED);
    assert_int_equal(conn->answer_count, 0); /* The connection ends instead. */
}

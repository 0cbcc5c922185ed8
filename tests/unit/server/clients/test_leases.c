/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the leases that a new leader renews before it has applied its backlog. The simulator has no sessions with
 * keys.
 */
#include "server/clients/leases.h"

#include "server/clients/session.h"
#include "tests/lib/bound_client.h"

FIXTURE(struct replica_fixture, bound_setup, bound_teardown);

/* Treats the unapplied entries as the backlog of a new leader, which gets a touch for the client's session. */
static bool is_renewed_early(struct replica_fixture *fixture, struct client_conn *conn)
{
    struct replica *replica = fixture->replica;

    replica_time(replica, ++fixture->now_ms);
    replica->leader_ready = false;
    leases_take_touch(replica, replica->identity.id,
                      WIRE(Touch, touch, .n_sessions = 1, .sessions = &conn->session));
    replica->leader_ready = true;
    return sessions_find(replica->sessions, conn->session)->renewed_ms == fixture->now_ms;
}

TEST_F(the_removal_of_a_key_in_the_backlog_stops_only_the_leases_of_that_key)
{
    const struct client_origin removed = bound_add_key("removed", "/", false);
    const struct client_origin kept = bound_add_key("kept", "/", false);
    struct client_conn *holder = conn_with_session(&removed);
    struct client_conn *changer = conn_with_session(&kept);
    struct client_conn *mover = conn_with_session(&kept);

    fixture->delays_saves = true;
    conn_ask_session(conn_greet(conn_new(&removed)), changer, "with another key");
    conn_ask_session(conn_greet(conn_new(&kept)), mover, "with its own key");
    replica_fixture_iteration(fixture);
    conn_send(bound.root, REQUEST_KEY(wire_text("removed"), .remove = true));
    replica_fixture_iteration(fixture);
    assert_true(is_renewed_early(fixture, bound.root));
    assert_true(is_renewed_early(fixture, mover));
    assert_false(is_renewed_early(fixture, holder));
    assert_false(is_renewed_early(fixture, changer));
}

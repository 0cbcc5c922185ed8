/* SPDX-License-Identifier: Apache-2.0
 *
 * What a client whose key is bound to a directory learns of changes, and the end of a key.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/native/native.h"
#include "tests/lib/bound_client.h"

/* The bound client looks at everything inside: it holds promises from now on. */
static void look_around(void)
{
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT("/in"))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT("/in/file"))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT("/in/dir"))), ERR_OK);
    bound.event_count = 0;
}

static void expect_event(size_t i, Wire__EventKind kind, uint64_t ino, uint64_t parent)
{
    assert_true(i < bound.event_count);
    assert_int_equal(bound.events[i].kind, kind);
    assert_int_equal(bound.events[i].ino, ino);
    assert_int_equal(bound.events[i].parent, parent);
}

static bool is_promised(uint64_t ino)
{
    return watch_has(bound.fixture->replica->watches, &native_of(bound.conn->client)->watcher, ino);
}

static void write_to(const char *path)
{
    assert_int_equal(bound_ask_root(REQUEST_WRITE(AT(path), .append = wire_bytes("x", 1))), ERR_OK);
}

/* ---- events ---- */

static void changes_inside_are_told(void **state)
{
    (void)state;
    look_around();
    write_to("/in/file");
    assert_int_equal(bound_ask_root(REQUEST_SETATTR(AT("/in"), .set_mode = true, .mode = 0700)),
                     ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in/file"), .to = AT("/in/dir/file"))),
                     ERR_OK);
    assert_int_equal(bound.event_count, 3);
    expect_event(0, WIRE__EVENT_KIND__EVENT_DATA, bound.ino[IN_FILE], bound.ino[IN_DIR]);
    expect_event(1, WIRE__EVENT_KIND__EVENT_ATTR, bound.ino[IN_DIR], ROOT_INO);
    expect_event(2, WIRE__EVENT_KIND__EVENT_RENAMED, bound.ino[IN_FILE], bound.ino[IN_DIR]);
}

static void a_node_that_leaves_is_removed_and_told_of_no_more(void **state)
{
    (void)state;
    look_around();
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in/file"), .to = AT("/" OUT_MARK "/a"))),
                     ERR_OK);
    expect_event(0, WIRE__EVENT_KIND__EVENT_REMOVED, bound.ino[IN_FILE], bound.ino[IN_DIR]);
    assert_false(is_promised(bound.ino[IN_FILE]));
    size_t count = bound.event_count;
    write_to("/" OUT_MARK "/a");
    assert_int_equal(bound.event_count, count);
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT_INO(bound.ino[IN_FILE]))), ERR_STALE);
}

static void a_node_that_comes_is_created(void **state)
{
    (void)state;
    look_around();
    bound.ino[OUT_FILE] = UINT64_MAX; /* It is no longer outside. */
    assert_int_equal(
        bound_ask_root(REQUEST_RENAME(AT(bound_paths[OUT_FILE]), .to = AT("/in/file"))), ERR_OK);
    assert_int_equal(bound.event_count, 2);
    expect_event(0, WIRE__EVENT_KIND__EVENT_REMOVED, bound.ino[IN_FILE], bound.ino[IN_DIR]);
    assert_int_equal(bound.events[1].kind, WIRE__EVENT_KIND__EVENT_CREATED);
}

static void of_an_exchange_over_the_border_each_side_is_told(void **state)
{
    (void)state;
    look_around();
    uint64_t comes = bound.ino[OUT_FILE];
    bound.ino[OUT_FILE] = UINT64_MAX;
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in/file"), .to = AT(bound_paths[OUT_FILE]),
                                                   .exchange = true)),
                     ERR_OK);
    expect_event(0, WIRE__EVENT_KIND__EVENT_REMOVED, bound.ino[IN_FILE], bound.ino[IN_DIR]);
    expect_event(1, WIRE__EVENT_KIND__EVENT_CREATED, comes, bound.ino[IN_DIR]);
    assert_true(bound.events[1].has_attr);
}

/* It changes at both, and is told of at the one inside. */
static void of_a_file_with_a_name_outside_only_the_other_one_is_told(void **state)
{
    const uint64_t ino = bound.ino[IN_FILE];

    (void)state;
    look_around();
    assert_int_equal(bound_ask_root(REQUEST_LINK(AT("/in/file"), .to = AT("/" OUT_MARK "/a"))),
                     ERR_OK);
    assert_int_equal(bound.event_count, 1);
    expect_event(0, WIRE__EVENT_KIND__EVENT_RESYNC, ino, 0);
    write_to("/" OUT_MARK "/a");
    assert_int_equal(bound.event_count, 2);
    expect_event(1, WIRE__EVENT_KIND__EVENT_DATA, ino, bound.ino[IN_DIR]);
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT_INO(ino))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_DATA(AT_INO(ino), .bytes_max = 100)), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_STATFS(AT_INO(ino))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_XATTRS(AT_INO(ino))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_LINK(AT_INO(ino), .to = AT("/in/new"))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_REMOVE(AT("/in/new"))), ERR_OK);
    assert_int_equal(bound_ask(REQUEST_LINK(AT_INO(ino), .to = AT("/" OUT_MARK "/b"))), ERR_ACCESS);
    assert_int_equal(bound_ask(REQUEST_LINK(AT("/" OUT_MARK "/a"), .to = AT("/in/new"))),
                     ERR_ACCESS);

    bound.event_count = 0;
    assert_int_equal(bound_ask_root(REQUEST_REMOVE(AT("/in/file"))), ERR_OK);
    expect_event(0, WIRE__EVENT_KIND__EVENT_REMOVED, ino, bound.ino[IN_DIR]);
    assert_false(is_promised(ino));
    bound.event_count = 0;
    write_to("/" OUT_MARK "/a");
    assert_int_equal(bound.event_count, 0);
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT_INO(ino))), ERR_STALE);
}

/* A directory leaves with what is in it: of that the client hears once that it knows no more. */
static void what_leaves_with_its_directory_is_withdrawn(void **state)
{
    (void)state;
    assert_int_equal(bound_ask_root(REQUEST_CREATE(AT("/in/dir/deep"),
                                                   .kind = WIRE__KIND__KIND_FILE, .mode = 0644)),
                     ERR_OK);
    uint64_t deep = bound.root->answer_ino;
    look_around();
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT("/in/dir/deep"))), ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in/dir"), .to = AT("/" OUT_MARK "/dir"))),
                     ERR_OK);
    bound.event_count = 0;
    write_to("/" OUT_MARK "/dir/deep");
    assert_int_equal(bound.event_count, 1);
    expect_event(0, WIRE__EVENT_KIND__EVENT_REVOKED, deep, 0);
    write_to("/" OUT_MARK "/dir/deep");
    assert_int_equal(bound.event_count, 1);
}

/* ---- reclaim ---- */

static void what_a_client_claims_to_have_known_outside_is_gone(void **state)
{
    Wire__Reclaim__One rows[NODES];
    Wire__Reclaim__One *ones[NODES];

    (void)state;
    for (size_t i = 0; i < NODES; i++) {
        wire__reclaim__one__init(&rows[i]);
        rows[i].ino = bound.ino[i];
        ones[i] = &rows[i];
    }
    replica_fixture_hand_in(
        bound.fixture, bound.conn,
        WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_RECLAIM,
             .reclaim = WIRE(Reclaim, reclaim, .n_nodes = NODES, .nodes = ones)));
    assert_int_equal(bound.event_count, NODES);
    for (size_t i = 0; i < NODES; i++) {
        bool is_inside = i < OUT_DIR;
        assert_int_equal(bound.events[i].has_attr, is_inside);
        assert_int_equal(is_promised(bound.ino[i]), is_inside);
    }
}

/* ---- streams of changes ---- */

static void watch(const char *path)
{
    replica_fixture_hand_in(bound.fixture, bound.conn,
                            WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_WATCH,
                                 .watch = WIRE(Watch, watch, .watch = 1, .recursive = true,
                                               .path = wire_bytes(path, strlen(path)))));
}

static void expect_changes(const char *text)
{
    replica_fixture_hand_in(bound.fixture, bound.conn,
                            WIRE(ToReplica, to_replica,
                                 .body_case = WIRE__TO_REPLICA__BODY_WATCH_MORE,
                                 .watch_more = WIRE(WatchMore, watch_more, .watch = 1)));
    replica_fixture_turn(bound.fixture);
    assert_int_equal(buffer_append(&bound.changes, "", 1), ERR_OK);
    assert_string_equal((const char *)bound.changes.data, text);
    buffer_clear(&bound.changes);
}

static void nothing_outside_can_be_watched(void **state)
{
    (void)state;
    watch("/");
    assert_int_equal(bound.watch_err, ERR_ACCESS);
    watch("/" OUT_MARK);
    assert_int_equal(bound.watch_err, ERR_ACCESS);
    watch("/inside");
    assert_int_equal(bound.watch_err, ERR_ACCESS);
}

static void a_stream_tells_what_crosses_the_border(void **state)
{
    (void)state;
    watch("/in");
    assert_int_equal(bound.watch_err, ERR_OK);
    write_to("/in/file");
    write_to(bound_paths[OUT_FILE]);
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in/file"), .to = AT("/" OUT_MARK "/a"))),
                     ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/" OUT_MARK "/a"), .to = AT("/in/b"))),
                     ERR_OK);
    expect_changes("2 /in/file\n"
                   "4 /in/file\n"
                   "1 /in/b\n");
    /* The directory itself goes and comes. */
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in"), .to = AT("/" OUT_MARK "/in"))),
                     ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/" OUT_MARK "/in"), .to = AT("/in"))),
                     ERR_OK);
    expect_changes("4 /in\n"
                   "1 /in\n");
}

/* ---- lists ---- */

static void a_bound_client_sees_the_sessions_of_its_key_alone(void **state)
{
    (void)state;
    assert_int_equal(bound_ask(REQUEST_SESSIONS(0)), ERR_OK);
    assert_int_equal(bound.conn->session_count, 1);
    assert_int_equal(bound.conn->first_session, bound.conn->session);
    assert_int_equal(bound_ask_root(REQUEST_SESSIONS(0)), ERR_OK);
    assert_int_equal(bound.root->session_count, 2);
}

/* A quota above limits the client, so it is told what is left, and no more. */
static void of_a_quota_above_only_the_room_is_told(void **state)
{
    (void)state;
    assert_int_equal(bound_ask_root(REQUEST_QUOTA(AT("/"), .set_nodes = true, .nodes_max = 100)),
                     ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_STATFS(AT("/in"))), ERR_OK);
    uint64_t left = bound.root->quota_nodes_max - bound.root->quota_nodes;
    assert_int_equal(bound_ask(REQUEST_STATFS(AT("/in"))), ERR_OK);
    assert_true(bound.conn->has_quota);
    assert_int_equal(bound.conn->quota_nodes, 1);
    assert_int_equal(bound.conn->quota_nodes_max, left + 1);
}

/* ---- the end of a key ---- */

static enum err remove_key(void)
{
    return bound_ask_root(REQUEST_KEY(wire_bytes("web", 3), .remove = true));
}

static void a_removed_key_ends_connections_and_sessions(void **state)
{
    struct client_origin origin;
    struct tree_session session;

    (void)state;
    assert_int_equal(
        bound_ask(REQUEST_CREATE(AT("/in/own"), .kind = WIRE__KIND__KIND_FILE, .ephemeral = true)),
        ERR_OK);
    assert_int_equal(remove_key(), ERR_OK);
    assert_true(bound.conn->closed);
    assert_false(client_origin_of_key(bound.fixture->replica, "web", &origin));
    replica_fixture_pass_time(bound.fixture, 200);
    assert_false(tree_session_get(bound.fixture->replica->tree, bound.conn->session, &session));
    assert_int_equal(bound_ask_root(REQUEST_LOOKUP(AT("/in/own"))), ERR_NO_NODE);
    assert_int_equal(remove_key(), ERR_KEY_NONE);
}

/* What was on its way when the key went is refused: it stands behind the removal in the log. */
static void a_command_behind_the_removal_of_its_key_is_refused(void **state)
{
    Wire__Request *remove = REQUEST_KEY(wire_bytes("web", 3), .remove = true);
    Wire__Request *write = REQUEST_WRITE(AT("/in/file"), .append = wire_bytes("late", 4));

    (void)state;
    remove->sequence = ++bound.root_sequence;
    write->sequence = ++bound.sequence;
    write->call = 77;
    replica_fixture_send(bound.fixture, bound.root, remove);
    replica_fixture_send(bound.fixture, bound.conn, write);
    replica_fixture_turn(bound.fixture);
    assert_int_equal(bound.conn->answer_call, 77);
    assert_int_equal(bound.conn->answer_err, ERR_KEY_REMOVED);
    assert_int_equal(bound_ask(REQUEST_LOOKUP(AT("/in/file"))), ERR_KEY_REMOVED);
}

/* A host gets another key without losing what it has. */
static void a_session_goes_on_with_another_key(void **state)
{
    struct client_origin origin = {.address = "host"};
    struct client_conn *newer = &bound.fixture->conn[2];
    struct tree_session session;

    (void)state;
    assert_int_equal(bound_add_key("new", "/in", false), ERR_OK);
    assert_true(client_origin_of_key(bound.fixture->replica, "new", &origin));
    replica_fixture_connect_as(bound.fixture, newer, &origin);
    replica_fixture_ask_session(bound.fixture, newer, bound.conn, "nonce of the new");
    replica_fixture_turn(bound.fixture);
    assert_int_equal(newer->opened_err, ERR_OK);
    assert_int_equal(remove_key(), ERR_OK);
    replica_fixture_pass_time(bound.fixture, 500);
    assert_false(newer->closed);
    assert_true(tree_session_get(bound.fixture->replica->tree, newer->session, &session));
    assert_int_equal(session.key, origin.key);
}

int main(void)
{
#define test(name) cmocka_unit_test_setup_teardown(name, bound_setup, bound_teardown)
    const struct CMUnitTest tests[] = {
        test(changes_inside_are_told),
        test(a_node_that_leaves_is_removed_and_told_of_no_more),
        test(a_node_that_comes_is_created),
        test(of_an_exchange_over_the_border_each_side_is_told),
        test(of_a_file_with_a_name_outside_only_the_other_one_is_told),
        test(what_leaves_with_its_directory_is_withdrawn),
        test(what_a_client_claims_to_have_known_outside_is_gone),
        test(nothing_outside_can_be_watched),
        test(a_stream_tells_what_crosses_the_border),
        test(a_bound_client_sees_the_sessions_of_its_key_alone),
        test(of_a_quota_above_only_the_room_is_told),
        test(a_removed_key_ends_connections_and_sessions),
        test(a_command_behind_the_removal_of_its_key_is_refused),
        test(a_session_goes_on_with_another_key),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

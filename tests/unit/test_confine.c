/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of clients whose key is bound to a directory: the changes that they learn of, and the removal of a key.
 */
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/native/native.h"
#include "tests/lib/bound_client.h"
#include "tests/lib/test.h"

/* The bound client looks up every node inside, so that it holds promises for them. */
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

FIXTURE(void, bound_setup, bound_teardown);

/* ---- events ---- */

TEST_F(changes_inside_are_reported)
{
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

TEST_F(a_node_that_moves_out_is_reported_as_removed_and_never_again)
{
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

TEST_F(a_node_that_moves_in_is_reported_as_created)
{
    look_around();
    bound.ino[OUT_FILE] = UINT64_MAX; /* The file is no longer outside. */
    assert_int_equal(
        bound_ask_root(REQUEST_RENAME(AT(bound_paths[OUT_FILE]), .to = AT("/in/file"))), ERR_OK);
    assert_int_equal(bound.event_count, 2);
    expect_event(0, WIRE__EVENT_KIND__EVENT_REMOVED, bound.ino[IN_FILE], bound.ino[IN_DIR]);
    assert_int_equal(bound.events[1].kind, WIRE__EVENT_KIND__EVENT_CREATED);
}

TEST_F(an_exchange_across_the_border_reports_a_removal_and_a_creation)
{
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

/* The file changes under both names, and is reported under the name inside. */
TEST_F(a_file_with_a_name_outside_is_reported_only_under_its_name_inside)
{
    const uint64_t ino = bound.ino[IN_FILE];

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

/* A directory moves out with its contents. The client hears once that its knowledge of them is void. */
TEST_F(promises_are_withdrawn_for_nodes_that_move_out_with_their_directory)
{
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

TEST_F(a_reclaim_reports_nodes_outside_as_gone)
{
    Wire__Reclaim__One rows[NODES];
    Wire__Reclaim__One *ones[NODES];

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

TEST_F(nothing_outside_can_be_watched)
{
    watch("/");
    assert_int_equal(bound.watch_err, ERR_ACCESS);
    watch("/" OUT_MARK);
    assert_int_equal(bound.watch_err, ERR_ACCESS);
    watch("/inside");
    assert_int_equal(bound.watch_err, ERR_ACCESS);
}

TEST_F(a_stream_reports_nodes_that_cross_the_border)
{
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
    /* The key's directory itself moves away and back. */
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/in"), .to = AT("/" OUT_MARK "/in"))),
                     ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_RENAME(AT("/" OUT_MARK "/in"), .to = AT("/in"))),
                     ERR_OK);
    expect_changes("4 /in\n"
                   "1 /in\n");
}

/* ---- lists ---- */

TEST_F(a_bound_client_sees_the_sessions_of_its_key_alone)
{
    assert_int_equal(bound_ask(REQUEST_SESSIONS(0)), ERR_OK);
    assert_int_equal(bound.conn->session_count, 1);
    assert_int_equal(bound.conn->first_session, bound.conn->session);
    assert_int_equal(bound_ask_root(REQUEST_SESSIONS(0)), ERR_OK);
    assert_int_equal(bound.root->session_count, 2);
}

/* A quota above the directory limits the client, so the client learns the remaining space and nothing else. */
TEST_F(a_quota_above_the_directory_shows_only_its_remaining_space)
{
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

TEST_F(a_removed_key_ends_connections_and_sessions)
{
    struct client_origin origin;
    struct tree_session session;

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

/* A command that was in flight when the key was removed is refused, because it follows the removal in the log. */
TEST_F(a_command_after_the_removal_of_its_key_is_refused)
{
    Wire__Request *remove = REQUEST_KEY(wire_bytes("web", 3), .remove = true);
    Wire__Request *write = REQUEST_WRITE(AT("/in/file"), .append = wire_bytes("late", 4));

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

/* A host can change its key without losing its session. */
TEST_F(a_session_goes_on_with_another_key)
{
    struct client_origin origin = {.address = "host"};
    struct client_conn *newer = &bound.fixture->conn[2];
    struct tree_session session;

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

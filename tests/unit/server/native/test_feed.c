/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the streams of changes: which client gets which changes, when, and how many at once. The replica has only
 * a tree, recent changes and streams.
 */
#include "common/base/version.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/recent_changes.h"
#include "server/native/feed.h"
#include "server/native/native.h"
#include "tests/lib/asserts.h"
#include "tests/lib/messages.h"
#include "tests/lib/tree_fixture.h"

#define CHANGES_MAX 200u
#define PATH_ROOM   300u

/* The last message to one client, and totals of all messages. */
struct client_conn {
    size_t messages;
    size_t bytes; /* of the last message */
    size_t changes;
    size_t last_changes; /* in the last message */
    char path[PATH_ROOM];
    uint64_t zxid;
    bool gap;
    uint64_t gap_from;
    uint64_t gap_to;
    int32_t err;
    int kind;
};

static struct replica replica;
static struct client client;
static struct native_client native;
static struct client_conn received;
static struct tree_fixture *tree;

static void note_send(UNUSED void *context, struct client_conn *conn, const Wire__ToClient *message)
{
    const Wire__WatchChanges *changes = message->watch_changes;
    assert_int_equal(WIRE__TO_CLIENT__BODY_WATCH_CHANGES, message->body_case);
    conn->messages++;
    conn->bytes = protobuf_c_message_get_packed_size(&message->base);
    conn->changes += changes->n_changes;
    conn->last_changes = changes->n_changes;
    conn->zxid = changes->zxid;
    conn->gap = changes->gap;
    conn->gap_from = changes->gap_from;
    conn->gap_to = changes->gap_to;
    conn->err = changes->err;
    if (changes->n_changes > 0) {
        const Wire__Change *last = changes->changes[changes->n_changes - 1];
        (void)snprintf(conn->path, sizeof conn->path, "%.*s", (int)last->path.len,
                       (const char *)last->path.data);
        conn->kind = (int)last->kind;
    }
}

static int setup(UNUSED void **state)
{
    tree = fixture_new();
    fixture_open(tree, 1);
    assert_ok(fixture_raise(tree, FEATURE_LEVEL_MAX));
    tree->identity.trusted = true;
    replica =
        (struct replica){.tree = tree->tree, .feeds = feeds_new(), .env.client_send = note_send};
    replica.applied_index = tree_applied_index(tree->tree);
    replica.recent_changes =
        recent_changes_new(replica.applied_index, CHANGES_MAX, RECENT_CHANGES_BYTES_MAX);
    received = (struct client_conn){0};
    native = (struct native_client){.name_bytes_max = NAME_BYTES_MAX};
    client = (struct client){
        .conn = &received, .own = &native, .phase = CLIENT_GREETED, .origin.trusted = true};
    return 0;
}

static int teardown(UNUSED void **state)
{
    feeds_client_closed(&replica, &client);
    assert_int_equal(native.feed_count, 0);
    feeds_free(replica.feeds);
    recent_changes_free(replica.recent_changes);
    fixture_free(tree);
    return 0;
}

FIXTURE(void, setup, teardown);

/* Opens a stream. The arguments after the path are further fields of the message. */
#define WATCH(number, path_, ...)  \
    feeds_watch(&replica, &client, \
                WIRE(Watch, watch, .watch = (number), .path = wire_text(path_), __VA_ARGS__))
#define SINCE(zxid) .has_since = true, .since_zxid = (zxid)

static void iteration(void)
{
    while (feeds_iteration(&replica)) {
    }
}

/* The client is ready for one more message of this stream. */
static void read_more(uint64_t number)
{
    feeds_more(&client, number);
    iteration();
}

/* Passes the changes of a command, which must have succeeded, to the replica and runs its iterations. */
static void follow(enum err err)
{
    const struct tree_result *result = &tree->result;

    assert_ok(err);
    replica.applied_index = tree_applied_index(tree->tree);
    for (size_t i = 0; i < result->change_count; i++) {
        recent_changes_add(replica.recent_changes, tree->tree, result->changes,
                           result->change_count, i, 0);
    }
    iteration();
}

static void create(const char *path, enum node_kind kind)
{
    follow(fixture_create(tree, path, kind, ""));
}

static void write_to(const char *path)
{
    follow(fixture_write(tree, path, "x"));
}

/* Checks the number of changes in the last message, and the path of its last change. */
static void expect_last(size_t count, const char *path)
{
    assert_int_equal(received.last_changes, count);
    assert_string_equal(received.path, path);
}

TEST_F(a_watch_is_answered_at_once_with_its_starting_position)
{
    assert_ok(WATCH(1, "/", .recursive = true));
    assert_int_equal(received.messages, 1);
    assert_int_equal(received.zxid, replica.applied_index);
    assert_int_equal(received.changes, 0);
}

TEST_F(changes_wait_until_the_client_is_ready)
{
    assert_ok(WATCH(1, "/", .recursive = true));
    create("/a", NODE_FILE);
    assert_int_equal(received.messages, 1);
    read_more(1);
    expect_last(1, "/a");
    assert_int_equal(received.zxid, replica.applied_index);
    create("/b", NODE_FILE);
    assert_int_equal(received.messages, 2); /* The client asked for only one message. */
    read_more(1);
    assert_string_equal(received.path, "/b");
    feeds_unwatch(&replica, &client, 1);
    create("/c", NODE_FILE);
    assert_int_equal(received.messages, 3);
}

TEST_F(only_the_node_and_its_children_are_reported_unless_recursive)
{
    create("/w", NODE_DIR);
    create("/w/d", NODE_DIR);
    create("/wx", NODE_DIR);
    uint64_t since = replica.applied_index;
    create("/w/f", NODE_FILE);
    create("/w/d/f", NODE_FILE);
    create("/wx/f", NODE_FILE);
    create("/f", NODE_FILE);
    assert_ok(WATCH(1, "/w", .recursive = false, SINCE(since)));
    read_more(1);
    expect_last(1, "/w/f");
    assert_ok(WATCH(2, "/w", .recursive = true, SINCE(since)));
    read_more(2);
    expect_last(2, "/w/d/f");
    assert_ok(WATCH(3, "/", .recursive = false, SINCE(since)));
    read_more(3);
    expect_last(1, "/f");
}

TEST_F(a_stream_reports_its_position_about_once_a_second)
{
    create("/f", NODE_FILE);
    assert_ok(WATCH(1, "/elsewhere", .recursive = true));
    feeds_more(&client, 1);
    for (size_t i = 0; i < 30; i++) {
        replica.now_ms += 100;
        write_to("/f");
    }
    assert_in_range(received.messages, 3, 4);
    assert_true(received.zxid > replica.applied_index - 11);
    for (size_t i = 0; i < 30; i++) { /* Without changes no message is sent. */
        replica.now_ms += 1000;
        iteration();
    }
    assert_in_range(received.messages, 4, 5);
}

TEST_F(a_stream_from_before_the_oldest_change_begins_with_a_gap)
{
    uint64_t since = 0;
    uint64_t begin = replica.applied_index;
    create("/f", NODE_FILE);
    assert_true(begin > 0);
    assert_ok(WATCH(1, "/", .recursive = true, SINCE(since)));
    assert_int_equal(received.zxid, 0);
    read_more(1);
    assert_true(received.gap);
    assert_int_equal(received.gap_from, 1);
    assert_int_equal(received.gap_to, begin);
    assert_int_equal(received.zxid, begin);
    read_more(1);
    assert_false(received.gap);
    assert_string_equal(received.path, "/f");
}

TEST_F(a_reader_that_falls_behind_is_notified_of_the_gap)
{
    create("/f", NODE_FILE);
    assert_ok(WATCH(1, "/", .recursive = true));
    uint64_t start = received.zxid;
    for (size_t i = 0; i < CHANGES_MAX + 50; i++) {
        write_to("/f");
    }
    read_more(1);
    assert_true(received.gap);
    assert_int_equal(received.gap_from, start + 1);
    assert_int_equal(received.gap_to, start + 50);
    for (size_t i = 0; i < 10; i++) {
        read_more(1);
    }
    assert_int_equal(received.changes, CHANGES_MAX);
}

TEST_F(one_message_is_bounded)
{
    const char *path = formatted("/%0254d/%043d", 0, 0);

    create(formatted("%.255s", path), NODE_DIR);
    uint64_t since = replica.applied_index;
    create(path, NODE_FILE);
    for (size_t i = 1; i < CHANGES_MAX; i++) {
        write_to(path);
    }
    assert_ok(WATCH(1, "/", .recursive = true, SINCE(since)));
    size_t messages = 0;
    while (received.changes < CHANGES_MAX) {
        read_more(1);
        assert_true(received.bytes < WATCH_BYTES_MAX + 2 * PATH_BYTES_MAX);
        assert_in_range(++messages, 1, 5);
    }
    assert_in_range(messages, 1, 2);
}

TEST_F(a_watch_from_a_future_position_gets_only_later_changes)
{
    create("/f", NODE_FILE);
    /* A client can have a future position if it comes from a replica that is further ahead. */
    uint64_t since = replica.applied_index + 2;
    assert_ok(WATCH(1, "/", .recursive = true, SINCE(since)));
    assert_int_equal(received.zxid, since);
    feeds_more(&client, 1);
    write_to("/f");
    write_to("/f");
    assert_int_equal(received.messages, 1);
    write_to("/f");
    assert_int_equal(received.changes, 1);
    assert_int_equal(received.zxid, since + 1);
}

TEST_F(too_many_or_bad_watches_are_refused)
{
    assert_ok(WATCH(1000, "relative", .recursive = true));
    assert_int_equal(received.err, ERR_BAD_NAME);
    for (uint64_t i = 0; i < WATCHES_PER_CONNECTION_MAX; i++) {
        assert_ok(WATCH(i, "/", .recursive = true));
        assert_ok(received.err);
    }
    assert_ok(WATCH(1001, "/", .recursive = true));
    assert_int_equal(received.err, ERR_WATCHES_FULL);
    assert_int_equal(WATCH(5, "/", .recursive = true), ERR_MALFORMED);
    client.phase = CLIENT_CONNECTED;
    assert_int_equal(WATCH(1002, "/", .recursive = true), ERR_MALFORMED);
    feeds_more(&client, 4711); /* Unknown watches are ignored. */
    feeds_unwatch(&replica, &client, 4711);
}

TEST_F(a_rename_shows_as_much_as_its_reader_may_see)
{
    create("/open", NODE_DIR);
    create("/secret", NODE_DIR);
    create("/secret/f", NODE_FILE);
    assert_ok(fixture_setattr(tree, "/secret", SETATTR_OP(.set_mode = true, .mode = 0700)));
    assert_ok(fixture_setattr(tree, "/open", SETATTR_OP(.set_mode = true, .mode = 0755)));
    assert_ok(fixture_setattr(tree, "/", SETATTR_OP(.set_mode = true, .mode = 0755)));
    replica.applied_index = tree_applied_index(tree->tree);
    client.origin = (struct client_origin){.trusted = false, .uid = 65534, .gid = 65534};
    assert_ok(WATCH(1, "/", .recursive = true));
    feeds_more(&client, 1);
    follow(fixture_rename(tree, "/secret/f", "/open/g", FIXTURE_RENAME));
    assert_string_equal(received.path, "/open/g");
    assert_int_equal(received.kind, WIRE__EVENT_KIND__EVENT_CREATED);
    feeds_more(&client, 1);
    follow(fixture_rename(tree, "/open/g", "/secret/f", FIXTURE_RENAME));
    assert_string_equal(received.path, "/open/g");
    assert_int_equal(received.kind, WIRE__EVENT_KIND__EVENT_REMOVED);
    feeds_more(&client, 1);
    write_to("/secret/f");
    assert_int_equal(received.changes, 2);
}

/* Opens a stream on `path`, and then records that /a/b was pinned. Returns the number of changes that the stream
 * receives. */
static size_t changes_for_pin(const char *path, bool rollouts)
{
    const struct node_name pinned = {.len = 4, .bytes = (const uint8_t *)"/a/b"};
    size_t before = received.changes;

    assert_ok(WATCH(1, path, .rollouts = rollouts));
    feeds_more(&client, 1);
    recent_changes_add_pin(replica.recent_changes, ++replica.applied_index, pinned, PIN_CHANGED);
    replica.now_ms += 2;
    iteration();
    feeds_unwatch(&replica, &client, 1);
    return received.changes - before;
}

TEST_F(a_pin_wakes_the_streams_at_above_and_below_it_that_ask_for_pins)
{
    static const char *const woken[] = {"/", "/a", "/a/b", "/a/b/c/d"};

    for (size_t i = 0; i < COUNT(woken); i++) {
        assert_int_equal(changes_for_pin(woken[i], /* rollouts */ true), 1);
        assert_string_equal(woken[i], received.path);
        assert_int_equal(changes_for_pin(woken[i], /* rollouts */ false), 0);
    }
    assert_int_equal(changes_for_pin("/a/bb", /* rollouts */ true), 0);
}

TEST_F(hosts_that_reload_are_woken_at_a_pace_and_each_gets_its_turn)
{
    const size_t count = 59;

    create("/a", NODE_FILE);
    for (uint64_t i = 0; i <= count; i++) {
        assert_ok(WATCH(i, "/a", .rollouts = i != count));
        feeds_more(&client, i);
    }
    replica.now_ms += 60000;
    write_to("/a");
    assert_int_equal(received.changes, 32 + 1); /* The last stream is not paced. */
    for (size_t woken = 32; woken < count; woken += 3) {
        assert_int_equal(received.changes, woken + 1);
        assert_int_equal(feeds_deadline_ms(&replica), replica.now_ms + 1);
        replica.now_ms += 4;
        iteration();
    }
    assert_int_equal(received.changes, count + 1);
    assert_int_equal(feeds_deadline_ms(&replica), UINT64_MAX);
}

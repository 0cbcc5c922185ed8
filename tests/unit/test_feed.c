/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the streams of changes: which client gets which changes, when, and how many at once. The replica has only
 * a tree, recent changes and streams.
 */
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/recent_changes.h"
#include "server/native/feed.h"
#include "server/native/native.h"
#include "tests/lib/test.h"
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

struct world {
    struct tree_fixture *fixture;
    struct replica replica;
    struct client client;
    struct native_client native;
    struct client_conn conn;
};

static void note_send(void *context, struct client_conn *conn, const Wire__ToClient *message)
{
    const Wire__WatchChanges *changes = message->watch_changes;
    (void)context;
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

/* Brings the replica up to the tree's newest entry. */
static void follow(struct world *world)
{
    world->replica.applied_index = tree_applied_index(world->fixture->tree);
    for (size_t i = 0; i < world->fixture->result.change_count; i++) {
        recent_changes_add(world->replica.recent_changes, world->fixture->tree,
                           world->fixture->result.changes, world->fixture->result.change_count, i);
    }
}

static int world_setup(void **state)
{
    struct world *world = calloc(1, sizeof *world);
    assert_non_null(world);
    world->fixture = fixture_new();
    fixture_open(world->fixture, 1);
    world->fixture->identity.trusted = true;
    struct replica *replica = &world->replica;
    replica->tree = world->fixture->tree;
    replica->applied_index = tree_applied_index(replica->tree);
    replica->recent_changes =
        recent_changes_new(replica->applied_index, CHANGES_MAX, RECENT_CHANGES_BYTES_MAX);
    replica->feeds = feeds_new();
    assert_non_null(replica->recent_changes);
    assert_non_null(replica->feeds);
    replica->env.client_send = note_send;
    world->client.conn = &world->conn;
    world->client.own = &world->native;
    world->native.name_bytes_max = NAME_BYTES_MAX;
    world->client.phase = CLIENT_GREETED;
    world->client.origin.trusted = true;
    *state = world;
    return 0;
}

static int world_teardown(void **state)
{
    struct world *world = *state;
    feeds_client_closed(&world->replica, &world->client);
    assert_int_equal(0, world->native.feed_count);
    feeds_free(world->replica.feeds);
    recent_changes_free(world->replica.recent_changes);
    fixture_free(world->fixture);
    free(world);
    return 0;
}

FIXTURE(struct world, world_setup, world_teardown);

static enum err watch(struct world *world, uint64_t number, const char *path, bool recursive,
                      const uint64_t *since)
{
    Wire__Watch *message =
        WIRE(Watch, watch, .watch = number, .path = wire_bytes(path, strlen(path)),
             .recursive = recursive, .has_since = since != NULL,
             .since_zxid = since != NULL ? *since : 0);
    return feeds_watch(&world->replica, &world->client, message);
}

static void create(struct world *world, const char *path, enum node_kind kind)
{
    assert_int_equal(ERR_OK, fixture_create(world->fixture, path, kind, ""));
    follow(world);
}

static void write_to(struct world *world, const char *path)
{
    assert_int_equal(ERR_OK, fixture_write(world->fixture, path, "x"));
    follow(world);
}

static void turn(struct world *world)
{
    while (feeds_turn(&world->replica)) {
    }
}

TEST_F(a_watch_is_answered_at_once_with_its_starting_position)
{
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, NULL));
    assert_int_equal(1, fixture->conn.messages);
    assert_int_equal(fixture->replica.applied_index, fixture->conn.zxid);
    assert_int_equal(0, fixture->conn.changes);
}

TEST_F(changes_wait_until_the_client_is_ready)
{
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, NULL));
    create(fixture, "/a", NODE_FILE);
    turn(fixture);
    assert_int_equal(1, fixture->conn.messages);
    feeds_more(&fixture->client, 1);
    turn(fixture);
    assert_int_equal(1, fixture->conn.last_changes);
    assert_string_equal("/a", fixture->conn.path);
    assert_int_equal(fixture->replica.applied_index, fixture->conn.zxid);
    create(fixture, "/b", NODE_FILE);
    turn(fixture);
    assert_int_equal(2, fixture->conn.messages); /* Asked for one message, got one. */
    feeds_more(&fixture->client, 1);
    turn(fixture);
    assert_string_equal("/b", fixture->conn.path);
    feeds_unwatch(&fixture->replica, &fixture->client, 1);
    create(fixture, "/c", NODE_FILE);
    turn(fixture);
    assert_int_equal(3, fixture->conn.messages);
}

TEST_F(only_the_node_and_its_children_are_reported_unless_recursive)
{
    create(fixture, "/w", NODE_DIR);
    create(fixture, "/w/d", NODE_DIR);
    create(fixture, "/wx", NODE_DIR);
    uint64_t since = fixture->replica.applied_index;
    create(fixture, "/w/f", NODE_FILE);
    create(fixture, "/w/d/f", NODE_FILE);
    create(fixture, "/wx/f", NODE_FILE);
    create(fixture, "/f", NODE_FILE);
    assert_int_equal(ERR_OK, watch(fixture, 1, "/w", false, &since));
    feeds_more(&fixture->client, 1);
    turn(fixture);
    assert_int_equal(1, fixture->conn.last_changes);
    assert_string_equal("/w/f", fixture->conn.path);
    assert_int_equal(ERR_OK, watch(fixture, 2, "/w", true, &since));
    feeds_more(&fixture->client, 2);
    turn(fixture);
    assert_int_equal(2, fixture->conn.last_changes);
    assert_string_equal("/w/d/f", fixture->conn.path);
    assert_int_equal(ERR_OK, watch(fixture, 3, "/", false, &since));
    feeds_more(&fixture->client, 3);
    turn(fixture);
    assert_int_equal(1, fixture->conn.last_changes);
    assert_string_equal("/f", fixture->conn.path);
}

TEST_F(a_stream_reports_its_position_about_once_a_second)
{
    create(fixture, "/f", NODE_FILE);
    assert_int_equal(ERR_OK, watch(fixture, 1, "/elsewhere", true, NULL));
    feeds_more(&fixture->client, 1);
    for (size_t i = 0; i < 30; i++) {
        fixture->replica.now_ms += 100;
        write_to(fixture, "/f");
        turn(fixture);
    }
    assert_in_range(fixture->conn.messages, 3, 4);
    assert_true(fixture->conn.zxid > fixture->replica.applied_index - 11);
    for (size_t i = 0; i < 30; i++) { /* Without changes no message is sent. */
        fixture->replica.now_ms += 1000;
        turn(fixture);
    }
    assert_in_range(fixture->conn.messages, 4, 5);
}

TEST_F(a_stream_from_before_the_oldest_change_begins_with_a_gap)
{
    uint64_t since = 0;
    uint64_t begin = fixture->replica.applied_index;
    create(fixture, "/f", NODE_FILE);
    assert_true(begin > 0);
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, &since));
    assert_int_equal(0, fixture->conn.zxid);
    feeds_more(&fixture->client, 1);
    turn(fixture);
    assert_true(fixture->conn.gap);
    assert_int_equal(1, fixture->conn.gap_from);
    assert_int_equal(begin, fixture->conn.gap_to);
    assert_int_equal(begin, fixture->conn.zxid);
    feeds_more(&fixture->client, 1);
    turn(fixture);
    assert_false(fixture->conn.gap);
    assert_string_equal("/f", fixture->conn.path);
}

TEST_F(a_reader_that_falls_behind_is_told_of_the_gap)
{
    create(fixture, "/f", NODE_FILE);
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, NULL));
    uint64_t told = fixture->conn.zxid;
    for (size_t i = 0; i < CHANGES_MAX + 50; i++) {
        write_to(fixture, "/f");
        turn(fixture);
    }
    feeds_more(&fixture->client, 1);
    turn(fixture);
    assert_true(fixture->conn.gap);
    assert_int_equal(told + 1, fixture->conn.gap_from);
    assert_int_equal(told + 50, fixture->conn.gap_to);
    for (size_t i = 0; i < 10; i++) {
        feeds_more(&fixture->client, 1);
        turn(fixture);
    }
    assert_int_equal(CHANGES_MAX, fixture->conn.changes);
}

TEST_F(one_message_is_bounded)
{
    char path[PATH_ROOM];
    memset(path, 'n', sizeof path);
    path[0] = '/';
    path[255] = '\0';
    create(fixture, path, NODE_DIR);
    path[255] = '/';
    path[299] = '\0';
    uint64_t since = fixture->replica.applied_index;
    create(fixture, path, NODE_FILE);
    for (size_t i = 1; i < CHANGES_MAX; i++) {
        write_to(fixture, path);
    }
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, &since));
    size_t messages = 0;
    while (fixture->conn.changes < CHANGES_MAX) {
        feeds_more(&fixture->client, 1);
        turn(fixture);
        assert_true(fixture->conn.bytes < WATCH_BYTES_MAX + 2 * PATH_BYTES_MAX);
        assert_in_range(++messages, 1, 5);
    }
    assert_in_range(messages, 1, 2);
}

TEST_F(a_watch_from_a_future_position_gets_only_later_changes)
{
    create(fixture, "/f", NODE_FILE);
    /* The position could come from another replica. */
    uint64_t since = fixture->replica.applied_index + 2;
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, &since));
    assert_int_equal(since, fixture->conn.zxid);
    feeds_more(&fixture->client, 1);
    write_to(fixture, "/f");
    turn(fixture);
    write_to(fixture, "/f");
    turn(fixture);
    assert_int_equal(1, fixture->conn.messages);
    write_to(fixture, "/f");
    turn(fixture);
    assert_int_equal(1, fixture->conn.changes);
    assert_int_equal(since + 1, fixture->conn.zxid);
}

TEST_F(too_many_or_bad_watches_are_refused)
{
    assert_int_equal(ERR_OK, watch(fixture, 1000, "relative", true, NULL));
    assert_int_equal(ERR_BAD_NAME, fixture->conn.err);
    for (uint64_t i = 0; i < WATCHES_PER_CONNECTION_MAX; i++) {
        assert_int_equal(ERR_OK, watch(fixture, i, "/", true, NULL));
        assert_int_equal(ERR_OK, fixture->conn.err);
    }
    assert_int_equal(ERR_OK, watch(fixture, 1001, "/", true, NULL));
    assert_int_equal(ERR_LIMIT, fixture->conn.err);
    assert_int_equal(ERR_MALFORMED, watch(fixture, 5, "/", true, NULL));
    fixture->client.phase = CLIENT_CONNECTED;
    assert_int_equal(ERR_MALFORMED, watch(fixture, 1002, "/", true, NULL));
    feeds_more(&fixture->client, 4711); /* Unknown watches are ignored. */
    feeds_unwatch(&fixture->replica, &fixture->client, 4711);
}

TEST_F(a_rename_shows_as_much_as_its_reader_may_see)
{
    Wire__SetattrOp hide = WIRE__SETATTR_OP__INIT;
    hide.set_mode = true;
    hide.mode = 0700;
    create(fixture, "/open", NODE_DIR);
    create(fixture, "/secret", NODE_DIR);
    create(fixture, "/secret/f", NODE_FILE);
    assert_int_equal(ERR_OK, fixture_setattr(fixture->fixture, "/secret", &hide));
    Wire__SetattrOp show = hide;
    show.mode = 0755;
    assert_int_equal(ERR_OK, fixture_setattr(fixture->fixture, "/open", &show));
    assert_int_equal(ERR_OK, fixture_setattr(fixture->fixture, "/", &show));
    fixture->replica.applied_index = tree_applied_index(fixture->fixture->tree);
    fixture->client.origin = (struct client_origin){.trusted = false, .uid = 65534, .gid = 65534};
    assert_int_equal(ERR_OK, watch(fixture, 1, "/", true, NULL));
    feeds_more(&fixture->client, 1);
    assert_int_equal(ERR_OK,
                     fixture_rename(fixture->fixture, "/secret/f", "/open/g", FIXTURE_RENAME));
    follow(fixture);
    turn(fixture);
    assert_string_equal("/open/g", fixture->conn.path);
    assert_int_equal(WIRE__EVENT_KIND__EVENT_CREATED, fixture->conn.kind);
    feeds_more(&fixture->client, 1);
    assert_int_equal(ERR_OK,
                     fixture_rename(fixture->fixture, "/open/g", "/secret/f", FIXTURE_RENAME));
    follow(fixture);
    turn(fixture);
    assert_string_equal("/open/g", fixture->conn.path);
    assert_int_equal(WIRE__EVENT_KIND__EVENT_REMOVED, fixture->conn.kind);
    feeds_more(&fixture->client, 1);
    write_to(fixture, "/secret/f");
    turn(fixture);
    assert_int_equal(2, fixture->conn.changes);
}

/* Returns the number of changes that a new stream gets for a pin of /a/b. */
static size_t changes_for_pin(struct world *world, const char *path, bool rollouts)
{
    const struct node_name pinned = {.len = 4, .bytes = (const uint8_t *)"/a/b"};
    const Wire__Watch *message = WIRE(Watch, watch, .watch = 1, .rollouts = rollouts,
                                      .path = wire_bytes(path, strlen(path)));
    size_t before = world->conn.changes;

    assert_int_equal(ERR_OK, feeds_watch(&world->replica, &world->client, message));
    feeds_more(&world->client, 1);
    recent_changes_add_pin(world->replica.recent_changes, ++world->replica.applied_index, pinned);
    world->replica.now_ms += 2;
    turn(world);
    feeds_unwatch(&world->replica, &world->client, 1);
    return world->conn.changes - before;
}

TEST_F(a_pin_wakes_the_streams_at_above_and_below_it_that_ask_for_pins)
{
    static const char *const woken[] = {"/", "/a", "/a/b", "/a/b/c/d"};

    for (size_t i = 0; i < sizeof woken / sizeof woken[0]; i++) {
        assert_int_equal(1, changes_for_pin(fixture, woken[i], /* rollouts */ true));
        assert_string_equal(woken[i], fixture->conn.path);
        assert_int_equal(0, changes_for_pin(fixture, woken[i], /* rollouts */ false));
    }
    assert_int_equal(0, changes_for_pin(fixture, "/a/bb", /* rollouts */ true));
}

TEST_F(hosts_that_reload_are_woken_at_a_pace_and_each_gets_its_turn)
{
    const size_t count = 59;

    create(fixture, "/a", NODE_FILE);
    for (uint64_t i = 0; i <= count; i++) {
        const Wire__Watch *message =
            WIRE(Watch, watch, .watch = i, .rollouts = i != count, .path = wire_bytes("/a", 2));
        assert_int_equal(ERR_OK, feeds_watch(&fixture->replica, &fixture->client, message));
        feeds_more(&fixture->client, i);
    }
    write_to(fixture, "/a");
    fixture->replica.now_ms += 60000;
    turn(fixture);
    assert_int_equal(32 + 1, fixture->conn.changes); /* The last stream is not paced. */
    for (size_t woken = 32; woken < count; woken += 3) {
        assert_int_equal(woken + 1, fixture->conn.changes);
        assert_int_equal(fixture->replica.now_ms + 1, feeds_deadline_ms(&fixture->replica));
        fixture->replica.now_ms += 4;
        turn(fixture);
    }
    assert_int_equal(count + 1, fixture->conn.changes);
    assert_int_equal(UINT64_MAX, feeds_deadline_ms(&fixture->replica));
}

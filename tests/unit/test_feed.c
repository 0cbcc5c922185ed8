/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the streams of changes: which client gets which changes, when, and how many at once. The replica has only
 * a tree, recent changes and streams.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/clients/recent_changes.h"
#include "server/native/feed.h"
#include "server/native/native.h"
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

static void a_watch_is_answered_at_once_with_its_starting_position(void **state)
{
    struct world *world = *state;
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, NULL));
    assert_int_equal(1, world->conn.messages);
    assert_int_equal(world->replica.applied_index, world->conn.zxid);
    assert_int_equal(0, world->conn.changes);
}

static void changes_wait_until_the_client_is_ready(void **state)
{
    struct world *world = *state;
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, NULL));
    create(world, "/a", NODE_FILE);
    turn(world);
    assert_int_equal(1, world->conn.messages);
    feeds_more(&world->client, 1);
    turn(world);
    assert_int_equal(1, world->conn.last_changes);
    assert_string_equal("/a", world->conn.path);
    assert_int_equal(world->replica.applied_index, world->conn.zxid);
    create(world, "/b", NODE_FILE);
    turn(world);
    assert_int_equal(2, world->conn.messages); /* Asked for one message, got one. */
    feeds_more(&world->client, 1);
    turn(world);
    assert_string_equal("/b", world->conn.path);
    feeds_unwatch(&world->replica, &world->client, 1);
    create(world, "/c", NODE_FILE);
    turn(world);
    assert_int_equal(3, world->conn.messages);
}

static void only_the_node_and_its_children_are_reported_unless_recursive(void **state)
{
    struct world *world = *state;
    create(world, "/w", NODE_DIR);
    create(world, "/w/d", NODE_DIR);
    create(world, "/wx", NODE_DIR);
    uint64_t since = world->replica.applied_index;
    create(world, "/w/f", NODE_FILE);
    create(world, "/w/d/f", NODE_FILE);
    create(world, "/wx/f", NODE_FILE);
    create(world, "/f", NODE_FILE);
    assert_int_equal(ERR_OK, watch(world, 1, "/w", false, &since));
    feeds_more(&world->client, 1);
    turn(world);
    assert_int_equal(1, world->conn.last_changes);
    assert_string_equal("/w/f", world->conn.path);
    assert_int_equal(ERR_OK, watch(world, 2, "/w", true, &since));
    feeds_more(&world->client, 2);
    turn(world);
    assert_int_equal(2, world->conn.last_changes);
    assert_string_equal("/w/d/f", world->conn.path);
    assert_int_equal(ERR_OK, watch(world, 3, "/", false, &since));
    feeds_more(&world->client, 3);
    turn(world);
    assert_int_equal(1, world->conn.last_changes);
    assert_string_equal("/f", world->conn.path);
}

static void a_stream_reports_its_position_about_once_a_second(void **state)
{
    struct world *world = *state;
    create(world, "/f", NODE_FILE);
    assert_int_equal(ERR_OK, watch(world, 1, "/elsewhere", true, NULL));
    feeds_more(&world->client, 1);
    for (size_t i = 0; i < 30; i++) {
        world->replica.now_ms += 100;
        write_to(world, "/f");
        turn(world);
    }
    assert_in_range(world->conn.messages, 3, 4);
    assert_true(world->conn.zxid > world->replica.applied_index - 11);
    for (size_t i = 0; i < 30; i++) { /* Without changes no message is sent. */
        world->replica.now_ms += 1000;
        turn(world);
    }
    assert_in_range(world->conn.messages, 4, 5);
}

static void a_stream_from_before_the_oldest_change_begins_with_a_gap(void **state)
{
    struct world *world = *state;
    uint64_t since = 0;
    uint64_t begin = world->replica.applied_index;
    create(world, "/f", NODE_FILE);
    assert_true(begin > 0);
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, &since));
    assert_int_equal(0, world->conn.zxid);
    feeds_more(&world->client, 1);
    turn(world);
    assert_true(world->conn.gap);
    assert_int_equal(1, world->conn.gap_from);
    assert_int_equal(begin, world->conn.gap_to);
    assert_int_equal(begin, world->conn.zxid);
    feeds_more(&world->client, 1);
    turn(world);
    assert_false(world->conn.gap);
    assert_string_equal("/f", world->conn.path);
}

static void a_reader_that_falls_behind_is_told_of_the_gap(void **state)
{
    struct world *world = *state;
    create(world, "/f", NODE_FILE);
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, NULL));
    uint64_t told = world->conn.zxid;
    for (size_t i = 0; i < CHANGES_MAX + 50; i++) {
        write_to(world, "/f");
        turn(world);
    }
    feeds_more(&world->client, 1);
    turn(world);
    assert_true(world->conn.gap);
    assert_int_equal(told + 1, world->conn.gap_from);
    assert_int_equal(told + 50, world->conn.gap_to);
    for (size_t i = 0; i < 10; i++) {
        feeds_more(&world->client, 1);
        turn(world);
    }
    assert_int_equal(CHANGES_MAX, world->conn.changes);
}

static void one_message_is_bounded(void **state)
{
    struct world *world = *state;
    char path[PATH_ROOM];
    memset(path, 'n', sizeof path);
    path[0] = '/';
    path[255] = '\0';
    create(world, path, NODE_DIR);
    path[255] = '/';
    path[299] = '\0';
    uint64_t since = world->replica.applied_index;
    create(world, path, NODE_FILE);
    for (size_t i = 1; i < CHANGES_MAX; i++) {
        write_to(world, path);
    }
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, &since));
    size_t messages = 0;
    while (world->conn.changes < CHANGES_MAX) {
        feeds_more(&world->client, 1);
        turn(world);
        assert_true(world->conn.bytes < WATCH_BYTES_MAX + 2 * PATH_BYTES_MAX);
        assert_in_range(++messages, 1, 5);
    }
    assert_in_range(messages, 1, 2);
}

static void a_watch_from_a_future_position_gets_only_later_changes(void **state)
{
    struct world *world = *state;
    create(world, "/f", NODE_FILE);
    /* The position could come from another replica. */
    uint64_t since = world->replica.applied_index + 2;
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, &since));
    assert_int_equal(since, world->conn.zxid);
    feeds_more(&world->client, 1);
    write_to(world, "/f");
    turn(world);
    write_to(world, "/f");
    turn(world);
    assert_int_equal(1, world->conn.messages);
    write_to(world, "/f");
    turn(world);
    assert_int_equal(1, world->conn.changes);
    assert_int_equal(since + 1, world->conn.zxid);
}

static void too_many_or_bad_watches_are_refused(void **state)
{
    struct world *world = *state;
    assert_int_equal(ERR_OK, watch(world, 1000, "relative", true, NULL));
    assert_int_equal(ERR_BAD_NAME, world->conn.err);
    for (uint64_t i = 0; i < WATCHES_PER_CONNECTION_MAX; i++) {
        assert_int_equal(ERR_OK, watch(world, i, "/", true, NULL));
        assert_int_equal(ERR_OK, world->conn.err);
    }
    assert_int_equal(ERR_OK, watch(world, 1001, "/", true, NULL));
    assert_int_equal(ERR_LIMIT, world->conn.err);
    assert_int_equal(ERR_MALFORMED, watch(world, 5, "/", true, NULL));
    world->client.phase = CLIENT_CONNECTED;
    assert_int_equal(ERR_MALFORMED, watch(world, 1002, "/", true, NULL));
    feeds_more(&world->client, 4711); /* Unknown watches are ignored. */
    feeds_unwatch(&world->replica, &world->client, 4711);
}

static void a_rename_shows_as_much_as_its_reader_may_see(void **state)
{
    struct world *world = *state;
    Wire__SetattrOp hide = WIRE__SETATTR_OP__INIT;
    hide.set_mode = true;
    hide.mode = 0700;
    create(world, "/open", NODE_DIR);
    create(world, "/secret", NODE_DIR);
    create(world, "/secret/f", NODE_FILE);
    assert_int_equal(ERR_OK, fixture_setattr(world->fixture, "/secret", &hide));
    Wire__SetattrOp show = hide;
    show.mode = 0755;
    assert_int_equal(ERR_OK, fixture_setattr(world->fixture, "/open", &show));
    assert_int_equal(ERR_OK, fixture_setattr(world->fixture, "/", &show));
    world->replica.applied_index = tree_applied_index(world->fixture->tree);
    world->client.origin = (struct client_origin){.trusted = false, .uid = 65534, .gid = 65534};
    assert_int_equal(ERR_OK, watch(world, 1, "/", true, NULL));
    feeds_more(&world->client, 1);
    assert_int_equal(ERR_OK,
                     fixture_rename(world->fixture, "/secret/f", "/open/g", FIXTURE_RENAME));
    follow(world);
    turn(world);
    assert_string_equal("/open/g", world->conn.path);
    assert_int_equal(WIRE__EVENT_KIND__EVENT_CREATED, world->conn.kind);
    feeds_more(&world->client, 1);
    assert_int_equal(ERR_OK,
                     fixture_rename(world->fixture, "/open/g", "/secret/f", FIXTURE_RENAME));
    follow(world);
    turn(world);
    assert_string_equal("/open/g", world->conn.path);
    assert_int_equal(WIRE__EVENT_KIND__EVENT_REMOVED, world->conn.kind);
    feeds_more(&world->client, 1);
    write_to(world, "/secret/f");
    turn(world);
    assert_int_equal(2, world->conn.changes);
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

static void a_pin_wakes_the_streams_at_above_and_below_it_that_ask_for_pins(void **state)
{
    static const char *const woken[] = {"/", "/a", "/a/b", "/a/b/c/d"};
    struct world *world = *state;

    for (size_t i = 0; i < sizeof woken / sizeof woken[0]; i++) {
        assert_int_equal(1, changes_for_pin(world, woken[i], /* rollouts */ true));
        assert_string_equal(woken[i], world->conn.path);
        assert_int_equal(0, changes_for_pin(world, woken[i], /* rollouts */ false));
    }
    assert_int_equal(0, changes_for_pin(world, "/a/bb", /* rollouts */ true));
}

static void hosts_that_reload_are_woken_at_a_pace_and_each_gets_its_turn(void **state)
{
    struct world *world = *state;
    const size_t count = 59;

    create(world, "/a", NODE_FILE);
    for (uint64_t i = 0; i <= count; i++) {
        const Wire__Watch *message =
            WIRE(Watch, watch, .watch = i, .rollouts = i != count, .path = wire_bytes("/a", 2));
        assert_int_equal(ERR_OK, feeds_watch(&world->replica, &world->client, message));
        feeds_more(&world->client, i);
    }
    write_to(world, "/a");
    world->replica.now_ms += 60000;
    turn(world);
    assert_int_equal(32 + 1, world->conn.changes); /* The last stream is not paced. */
    for (size_t woken = 32; woken < count; woken += 3) {
        assert_int_equal(woken + 1, world->conn.changes);
        assert_int_equal(world->replica.now_ms + 1, feeds_deadline_ms(&world->replica));
        world->replica.now_ms += 4;
        turn(world);
    }
    assert_int_equal(count + 1, world->conn.changes);
    assert_int_equal(UINT64_MAX, feeds_deadline_ms(&world->replica));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
#define TEST(name) cmocka_unit_test_setup_teardown(name, world_setup, world_teardown)
        TEST(a_watch_is_answered_at_once_with_its_starting_position),
        TEST(changes_wait_until_the_client_is_ready),
        TEST(only_the_node_and_its_children_are_reported_unless_recursive),
        TEST(a_stream_reports_its_position_about_once_a_second),
        TEST(a_stream_from_before_the_oldest_change_begins_with_a_gap),
        TEST(a_reader_that_falls_behind_is_told_of_the_gap),
        TEST(one_message_is_bounded),
        TEST(hosts_that_reload_are_woken_at_a_pace_and_each_gets_its_turn),
        TEST(a_pin_wakes_the_streams_at_above_and_below_it_that_ask_for_pins),
        TEST(a_watch_from_a_future_position_gets_only_later_changes),
        TEST(too_many_or_bad_watches_are_refused),
        TEST(a_rename_shows_as_much_as_its_reader_may_see),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

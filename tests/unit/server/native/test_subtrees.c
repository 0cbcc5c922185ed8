/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of what a replica sends to mirrors, and of the small data in its lookups and events. The mirror is the bound
 * client, so the fixture also checks that nothing from outside /in reaches it.
 */
#include "server/native/subtrees.h"

#include "common/wire/digest.h"
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/native/native.h"
#include "server/native/recent_data.h"
#include "tests/lib/bound_client.h"

static void (*check_message)(const struct client_conn *conn, const Wire__ToClient *message);
static struct buffer events; /* "KIND name data flags; " for each event of the bound client */

static unsigned changed_mzxids; /* events that describe a change in place */

static void on_message(const struct client_conn *conn, const Wire__ToClient *message)
{
    check_message(conn, message);
    if (conn == bound.conn && message->body_case == WIRE__TO_CLIENT__BODY_EVENT) {
        const Wire__Event *event = message->event;
        changed_mzxids += event->changed_mzxid != 0 ? 1 : 0;
        const char *kind =
            protobuf_c_enum_descriptor_get_value(&wire__event_kind__descriptor, (int)event->kind)
                ->name;
        buffer_printf(&events, "%s %.*s %s%.*s%s%s; ", kind + strlen("EVENT_"),
                      (int)event->name.len, event->name.len > 0 ? (char *)event->name.data : "",
                      event->changed_mzxid != 0 && event->data.len != 0 ? "+" : "=",
                      (int)event->data.len, event->data.len > 0 ? (char *)event->data.data : "",
                      event->own ? " own" : "", event->more ? " more" : "");
    }
}

static int setup(void **state)
{
    int result = bound_setup(state);
    check_message = the_fixture->on_message;
    the_fixture->on_message = on_message;
    return result;
}

static int teardown(void **state)
{
    buffer_done(&events);
    return bound_teardown(state);
}

FIXTURE(void, setup, teardown);

static void expect_events(const char *text)
{
    assert_string_equal(events.len > 0 ? (const char *)events.data : "", text);
    buffer_clear(&events);
    bound.event_count = 0;
}

static enum err ask_for_mirror(Wire__Request *request)
{
    request->for_mirror = true;
    return BOUND_ASK(request);
}

static uint64_t digest(void)
{
    assert_ok(ask_for_mirror(REQUEST_MIRROR(AT("/in"))));
    return bound.conn->answer->digest;
}

#define REPLACE(path, text) WRITE_OP(.at = AT(path), .truncate = true, .append = wire_text(text))
#define ROOT_CREATES(path, kind_) \
    ROOT_DOES(REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_##kind_, .mode = 0755))

TEST_F(a_mirror_gets_all_changes_below_its_root_and_its_own_ones)
{
    uint64_t before = digest();
    ROOT_DOES(REQUEST_OP(WRITE, write, REPLACE(bound_paths[OUT_FILE], OUT_MARK)));
    assert_int_equal(digest(), before);
    ROOT_CREATES("/in/dir/deep", DIR);
    ROOT_CREATES("/in/dir/deep/f", FILE);
    assert_ok(BOUND_ASK(REQUEST_OP(WRITE, write, REPLACE("/in/dir/deep/f", "new"))));
    expect_events("CREATED deep =; CREATED f =; DATA f =new own; ");
    assert_int_not_equal(digest(), before);
    /* The directories are gone when the events of their children are sent. */
    ROOT_DOES(REQUEST_REMOVE(AT("/in/dir"), .recursive = true));
    expect_events("REMOVED f = more; REMOVED deep = more; REMOVED dir =; ");
}

TEST_F(a_mirror_gets_nothing_from_a_directory_with_a_lifetime)
{
    ROOT_DOES(REQUEST_SETATTR(AT("/in/dir"), .set_lifetime = true,
                              .lifetime = WIRE__LIFETIME__LIFETIME_SESSION));
    uint64_t before = digest();
    ROOT_CREATES("/in/dir/lock", DIR);
    expect_events("");
    assert_int_equal(digest(), before);
}

TEST_F(a_mirror_loses_its_promise_when_its_key_no_longer_reaches_its_root)
{
    assert_ok(ask_for_mirror(REQUEST_MIRROR(AT("/in/dir"))));
    ROOT_RENAMES("/in/dir", OUTSIDE "/dir");
    expect_events("REVOKED  =; REMOVED dir =; ");
    ROOT_CREATES(OUTSIDE "/dir/" OUT_MARK, FILE);
    expect_events("");
    assert_int_equal(ask_for_mirror(REQUEST_MIRROR(AT(OUTSIDE))), ERR_ACCESS);
    assert_int_equal(ask_for_mirror(REQUEST_CHILDREN(AT_INO(bound.ino[OUT_DIR]))), ERR_STALE);
}

TEST_F(an_event_carries_only_the_data_that_its_own_change_has_left)
{
    Wire__Part *parts[] = {PART(WRITE, write, REPLACE("/in/file", "one")),
                           PART(WRITE, write, REPLACE("/in/file", "two"))};
    assert_ok(BOUND_ASK(REQUEST_LOOKUP(AT("/in"))));
    ROOT_DOES(REQUEST_OP(WRITE, write, REPLACE("/in/file", "uncached")));
    expect_events("DATA file =; ");
    assert_ok(BOUND_ASK(REQUEST_LOOKUP(AT("/in/file"))));
    assert_int_equal(bound.conn->answer->data.len, strlen("uncached"));
    ROOT_DOES(REQUEST_MULTI(parts, 2));
    expect_events("DATA file =; DATA file =two; ");
}

TEST_F(the_event_of_a_large_file_carries_only_a_small_change)
{
    Wire__Range *start = WIRE(Range, range, .data = wire_text("x"));
    assert_ok(BOUND_ASK(REQUEST_LOOKUP(AT("/in/file"))));
    ROOT_DOES(REQUEST_WRITE(AT("/in/file"), .truncate = true, .truncate_bytes = 10000));
    ROOT_DOES(REQUEST_WRITE(AT("/in/file"), .append = wire_text("line")));
    ROOT_DOES(
        REQUEST_WRITE(AT("/in/file"), .ranges = &start, .n_ranges = 1, .append = wire_text("y")));
    ROOT_DOES(REQUEST_WRITE(AT("/in/file"), .truncate = true, .truncate_bytes = 10004,
                            .append = wire_text("yz")));
    expect_events("DATA file =; DATA file +line; DATA file =; DATA file +yz; ");
}

TEST_F(two_changes_of_a_large_file_in_one_entry_are_not_described_as_one)
{
    Wire__Part *append =
        PART(WRITE, write, WIRE(WriteOp, write_op, .at = AT("/in/file"), .append = wire_text("x")));
    ROOT_DOES(REQUEST_WRITE(AT("/in/file"), .truncate = true, .truncate_bytes = 10000));
    assert_ok(BOUND_ASK(REQUEST_LOOKUP(AT("/in/file"))));
    changed_mzxids = 0;
    ROOT_DOES(REQUEST_MULTI(((Wire__Part *[]){append, append}), 2));
    assert_int_equal(changed_mzxids, 0);
    expect_events("DATA file =; DATA file =; ");
}

TEST_F(a_client_whose_users_the_replica_checks_gets_no_mirror_and_no_data)
{
    struct client_origin origin = bound.conn->client->origin;
    origin.no_root = true;
    struct client_conn *conn = conn_with_session(&origin);
    Wire__Request *request = REQUEST_MIRROR(AT("/in"));
    ROOT_DOES(REQUEST_OP(WRITE, write, REPLACE("/in/file", "data")));
    request->for_mirror = true;
    assert_int_equal(conn_ask(conn, request), ERR_ACCESS);
    assert_ok(conn_ask(conn, REQUEST_LOOKUP(AT("/in/file"))));
    assert_int_equal(conn->answer->data.len, 0);
}

TEST_F(reads_for_mirrors_are_spread_over_turns)
{
    size_t before = bound.conn->answer_count;
    for (uint64_t call = 1000; call < 1500; call++) {
        Wire__Request *request = REQUEST_CHILDREN(AT("/in"));
        request->call = call;
        request->for_mirror = true;
        conn_hand_in(bound.conn, TO_REPLICA(REQUEST, request, request));
    }
    replica_fixture_step(the_fixture, 1);
    assert_in_range(bound.conn->answer_count - before, 1, 499);
    replica_fixture_run_until_idle(the_fixture);
    assert_int_equal(bound.conn->answer_count - before, 500);
}

/* Returns the first byte of the data that a mirror gets if it wants this version. */
static char read_wanted(uint64_t ino, uint64_t mzxid)
{
    assert_ok(ask_for_mirror(REQUEST_DATA(AT_INO(ino), .bytes_max = MIB, .wanted_mzxid = mzxid)));
    return (char)bound.conn->answer->data.data[0];
}

TEST_F(a_mirror_can_read_a_replaced_version_for_a_while_and_then_gets_the_present_one)
{
    char text[SMALL_DATA_BYTES_MAX + 2] = "";

    ROOT_CREATES("/in/busy", FILE);
    (void)digest();
    memset(text, 'a', sizeof text - 1);
    ROOT_DOES(REQUEST_WRITE(AT("/in/busy"), .truncate = true, .append = wire_text(text)));
    const Wire__Attr first = *bound.root->answer->attr;
    text[0] = 'b';
    ROOT_DOES(REQUEST_WRITE(AT("/in/busy"), .truncate = true, .append = wire_text(text)));
    assert_int_equal(read_wanted(first.ino, first.mzxid), 'a');
    recent_data_expire(the_fixture->replica->recent_data,
                       the_fixture->now_ms + RECENT_DATA_KEEP_MS);
    assert_int_equal(read_wanted(first.ino, first.mzxid), 'b');
}

/* A mirror takes a node for unchanged by its azxid and ctime. So with another digest, a saved copy would never catch up. */
TEST(a_lock_directory_has_the_digest_that_the_files_of_mirrors_have)
{
    const struct node_attr dir = {.ino = 7, .kind = NODE_DIR, .lifetime = LIFE_LOCK};
    const Wire__Attr *saved = WIRE(Attr, attr, .ino = 7, .kind = WIRE__KIND__KIND_DIR,
                                   .lifetime = WIRE__LIFETIME__LIFETIME_SESSION);
    Wire__Attr sent;

    assert_int_equal(digest_of_child(16, attr_to_wire(&dir, &sent), 0),
                     digest_of_child(16, saved, 0));
    assert_int_equal(wire_lifetime(&sent), WIRE__LIFETIME__LIFETIME_LOCK);
}

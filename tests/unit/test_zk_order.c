/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the order of requests that a ZooKeeper client sends without waiting. Each request sees all earlier ones
 * and no later one, however long it takes and however slow the client is.
 */
#include "common/version.h"
#include "server/clients/client.h"
#include "server/ensemble/upkeep.h"
#include "server/zk/zk_internal.h"
#include "tests/lib/asker.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"

#define TURNS_MAX 40u
#define READS     20 /* large reads sent at a time */
#define PAIRS     200

/* ---- requests ---- */

static void set_data(struct replica_fixture *fixture, struct client_conn *conn, const char *path,
                     const void *data, size_t len)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_SET_DATA);
    jute_put_bytes(&out, path, strlen(path));
    jute_put_bytes(&out, data, len);
    jute_put_int(&out, -1);
    asker_send(fixture, conn, &packet);
}

/* A create with an ACL for the client's authenticated ids. */
static void create_own(struct replica_fixture *fixture, struct client_conn *conn, const char *path)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_CREATE);
    jute_put_bytes(&out, path, strlen(path));
    jute_put_bytes(&out, "", 0);
    jute_put_int(&out, 1);
    jute_put_int(&out, 31);
    jute_put_bytes(&out, "auth", 4);
    jute_put_bytes(&out, "", 0);
    jute_put_int(&out, 0);
    asker_send(fixture, conn, &packet);
}

static void authenticate(struct replica_fixture *fixture, struct client_conn *conn)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, ZK_XID_AUTH);
    jute_put_int(&out, ZK_AUTH);
    jute_put_int(&out, 0);
    jute_put_bytes(&out, "digest", 6);
    jute_put_bytes(&out, "a:b", 3);
    asker_send(fixture, conn, &packet);
}

/* ---- answers ---- */

/* Runs turns until `count` complete answers have arrived. */
static void turn_until(struct replica_fixture *fixture, const struct client_conn *conn,
                       size_t count)
{
    size_t there = 0;

    for (unsigned turns = 0; there < count; turns++) {
        assert_true(turns < TURNS_MAX);
        replica_fixture_turn(fixture);
        there = 0;
        for (size_t at = 0; at + 4 <= conn->bytes.len; there++) {
            at += 4 + get_be32(conn->bytes.data + at);
            if (at > conn->bytes.len) {
                break;
            }
        }
    }
}

/* Steps over an answer and returns its body. */
static struct jute_in take_answer(struct jute_in *in, int32_t *out_code)
{
    struct jute_bytes packet = jute_bytes(in);
    struct jute_in body = jute_in(packet.data, packet.len);

    assert_false(in->bad);
    (void)jute_int(&body);
    (void)jute_long(&body);
    *out_code = jute_int(&body);
    return body;
}

static void expect_code(struct jute_in *in, int32_t code)
{
    int32_t came = 0;

    (void)take_answer(in, &came);
    assert_int_equal(came, code);
}

static void expect_data(struct jute_in *in, char first)
{
    int32_t code = 0;
    struct jute_in body = take_answer(in, &code);
    struct jute_bytes data = jute_bytes(&body);

    assert_int_equal(code, ZK_OK);
    assert_int_equal(data.data[0], first);
}

/* ---- tests ---- */

/* Lists a directory with more names than one turn reads. If `before`, the names exist before the listing is requested;
 * else their creation is still pending. */
static void list_between_writes(struct replica_fixture *fixture, bool before)
{
    struct client_conn *conn = asker_attached(fixture);
    struct jute_in in;
    struct jute_in body;
    int32_t code = 0;
    bool has_before = false;

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    replica_fixture_turn(fixture);
    fixture->holding = !before;
    asker_make_many(fixture, conn, "/many");
    fixture->holding = true;
    asker_ask(fixture, conn, ZK_CREATE, "/many/before");
    asker_ask(fixture, conn, ZK_GET_CHILDREN, "/many");
    asker_ask(fixture, conn, ZK_CREATE, "/many/behind");
    replica_fixture_turn(fixture);
    fixture->holding = false;
    turn_until(fixture, conn, before ? 3 : 4);

    in = jute_in(conn->bytes.data, conn->bytes.len);
    expect_code(&in, ZK_OK);
    if (!before) {
        expect_code(&in, ZK_OK);
    }
    body = take_answer(&in, &code);
    assert_int_equal(code, ZK_OK);
    for (size_t left = jute_count(&body, 4); left > 0; left--) {
        struct jute_bytes name = jute_bytes(&body);
        has_before = has_before || (name.len == 6 && memcmp(name.data, "before", 6) == 0);
        assert_false(name.len == 6 && memcmp(name.data, "behind", 6) == 0);
    }
    assert_true(has_before);
    expect_code(&in, ZK_OK);
}

FIXTURE(struct replica_fixture, replica_fixture_setup_newest, replica_fixture_teardown);

TEST_F(a_read_of_many_turns_does_not_show_later_writes)
{
    list_between_writes(fixture, /* before */ true);
}

TEST_F(a_read_of_a_directory_that_becomes_large_does_not_show_later_writes)
{
    list_between_writes(fixture, /* before */ false);
}

/* Creates /a and returns a client that reads no answers. */
static struct client_conn *slow_with_node(struct replica_fixture *fixture)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_ask(fixture, conn, ZK_CREATE, "/a");
    replica_fixture_turn(fixture);
    buffer_clear(&conn->bytes);
    conn->is_slow = true;
    return conn;
}

TEST_F(a_read_of_a_slow_client_does_not_show_later_writes)
{
    struct client_conn *conn = slow_with_node(fixture);
    struct jute_in in;

    set_data(fixture, conn, "/a", "1", 1);
    asker_ask(fixture, conn, ZK_GET_DATA, "/a");
    set_data(fixture, conn, "/a", "2", 1);
    replica_fixture_turn(fixture);
    conn->is_slow = false;
    turn_until(fixture, conn, 3);

    in = jute_in(conn->bytes.data, conn->bytes.len);
    expect_code(&in, ZK_OK);
    expect_data(&in, '1');
    expect_code(&in, ZK_OK);
}

/* Answers that a slow client has no room for wait, and so do the writes after them. */
TEST_F(a_slow_client_is_not_sent_much_and_gets_it_in_order)
{
    static char data[FILE_BYTES_MAX / 2];
    struct client_conn *conn = slow_with_node(fixture);
    struct jute_in in;

    memset(data, '1', sizeof data);
    set_data(fixture, conn, "/a", data, sizeof data);
    for (int i = 0; i < READS; i++) {
        asker_ask(fixture, conn, ZK_GET_DATA, "/a");
    }
    set_data(fixture, conn, "/a", "2", 1);
    replica_fixture_turn(fixture);
    assert_true(conn->bytes.len < SEND_QUEUE_BYTES_MAX);
    conn->is_slow = false;
    turn_until(fixture, conn, READS + 2);

    in = jute_in(conn->bytes.data, conn->bytes.len);
    expect_code(&in, ZK_OK);
    for (int i = 0; i < READS; i++) {
        expect_data(&in, '1');
    }
    expect_code(&in, ZK_OK);
}

/* Otherwise each write would cost its own round of the log. */
TEST_F(many_small_listings_do_not_split_the_writes_between_them)
{
    static const char data[1000];
    struct client_conn *conn = asker_attached(fixture);
    uint64_t before = 0;

    asker_ask(fixture, conn, ZK_CREATE, "/a");
    replica_fixture_turn(fixture);
    before = fixture->last;
    fixture->holding = true;
    for (int i = 0; i < PAIRS; i++) {
        set_data(fixture, conn, "/a", data, sizeof data);
        asker_ask(fixture, conn, ZK_GET_CHILDREN, "/a");
    }
    replica_fixture_turn(fixture);
    assert_int_equal(fixture->last - before, PAIRS);
    fixture->holding = false;
}

TEST_F(requests_after_the_end_of_a_session_are_not_done)
{
    struct client_conn *conn = asker_attached_at(fixture, 0);
    struct client_conn *other = asker_attached_at(fixture, 1);

    asker_ask(fixture, conn, ZK_CREATE, "/before");
    asker_ask(fixture, conn, ZK_CLOSE_SESSION, "");
    asker_ask(fixture, conn, ZK_CREATE, "/behind");
    do {
        replica_fixture_turn(fixture);
    } while (fixture->due_ms <= fixture->now_ms);
    assert_true(conn->closed);
    asker_ask(fixture, other, ZK_EXISTS, "/before");
    assert_int_equal(asker_code(other), ZK_OK);
    buffer_clear(&other->bytes);
    asker_ask(fixture, other, ZK_EXISTS, "/behind");
    assert_int_equal(asker_code(other), ZK_NO_NODE);
}

TEST_F(an_auth_applies_to_the_requests_after_it)
{
    struct client_conn *conn = asker_attached(fixture);
    struct jute_in in;

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    asker_make_many(fixture, conn, "/many");
    asker_ask(fixture, conn, ZK_GET_CHILDREN, "/many");
    create_own(fixture, conn, "/early");
    authenticate(fixture, conn);
    create_own(fixture, conn, "/late");
    turn_until(fixture, conn, 4);

    in = jute_in(conn->bytes.data, conn->bytes.len);
    expect_code(&in, ZK_OK);
    expect_code(&in, ZK_INVALID_ACL);
    expect_code(&in, ZK_OK);
    expect_code(&in, ZK_OK);
}

static void send_multi(struct replica_fixture *fixture, struct client_conn *conn, bool goes_on)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 7);
    jute_put_int(&out, ZK_MULTI | (goes_on ? ZK_CONTINUES : 0));
    jute_put_int(&out, ZK_DELETE);
    jute_put_bool(&out, false);
    jute_put_int(&out, -1);
    jute_put_bytes(&out, "/none", 5);
    jute_put_int(&out, -1);
    if (!goes_on) {
        jute_put_int(&out, -1);
        jute_put_bool(&out, true);
        jute_put_int(&out, -1);
    }
    asker_send(fixture, conn, &packet);
}

/* A client disconnects if it gets two answers to one request. */
TEST_F(a_transaction_in_packets_has_one_answer_also_where_nothing_is_changed)
{
    struct client_conn *conn = asker_attached(fixture);
    struct jute_in in;

    for (int i = 0; i < 2; i++) {
        buffer_clear(&conn->bytes);
        zk_of(conn->client)->is_read_only = i == 1;
        send_multi(fixture, conn, /* goes_on */ true);
        send_multi(fixture, conn, /* goes_on */ false);
        turn_until(fixture, conn, 1);
        in = jute_in(conn->bytes.data, conn->bytes.len);
        expect_code(&in, i == 1 ? ZK_NOT_READ_ONLY : ZK_OK);
        assert_int_equal(in.left, 0);
    }
}

TEST_F(a_transaction_with_a_packet_that_has_no_room_in_the_log_is_refused)
{
    struct client_conn *conn = asker_attached(fixture);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    char *data = calloc(1, COMMAND_BYTES_MAX + 1);
    struct jute_in in;

    assert_non_null(data);
    memset(data, 'x', COMMAND_BYTES_MAX);
    jute_put_int(&out, 7);
    jute_put_int(&out, ZK_MULTI | ZK_CONTINUES);
    jute_put_int(&out, ZK_CREATE);
    jute_put_bool(&out, false);
    jute_put_int(&out, -1);
    asker_put_create(&out, "/a", data);
    asker_send(fixture, conn, &packet);
    free(data);
    send_multi(fixture, conn, /* goes_on */ false);
    turn_until(fixture, conn, 1);
    in = jute_in(conn->bytes.data, conn->bytes.len);
    expect_code(&in, ZK_BAD_ARGUMENTS);
}

/* This also holds below an escaped name (server/zk/zk_name.h). */
TEST_F(a_transaction_answers_the_paths_that_it_was_asked_for)
{
    static const char path[] = "/caf%e9/x";
    struct client_conn *mount = replica_fixture_attached(fixture);
    struct client_conn *conn = asker_attached_at(fixture, 1);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    struct jute_bytes made;
    struct jute_in in;

    replica_fixture_send_op(
        fixture, mount, 1,
        REQUEST_CREATE(AT_PATH("/caf\xe9", 5), .kind = WIRE__KIND__KIND_DIR, .mode = 0777)->op);
    assert_int_equal(mount->answer_err, ERR_OK);
    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_MULTI);
    jute_put_int(&out, ZK_CREATE);
    jute_put_bool(&out, false);
    jute_put_int(&out, -1);
    asker_put_create(&out, path, "");
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    asker_send(fixture, conn, &packet);
    turn_until(fixture, conn, 1);
    assert_int_equal(asker_code(conn), ZK_OK);
    in = jute_in(conn->bytes.data + ASKER_HEADER_BYTES, conn->bytes.len - ASKER_HEADER_BYTES);
    assert_int_equal(jute_int(&in), ZK_CREATE);
    (void)jute_bool(&in);
    (void)jute_int(&in);
    made = jute_bytes(&in);
    assert_int_equal(made.len, strlen(path));
    assert_memory_equal(made.data, path, made.len);
}

TEST_F(a_transaction_that_removes_one_of_several_names_answers_that)
{
    struct client_conn *mount = replica_fixture_attached(fixture);
    struct client_conn *conn = asker_attached_at(fixture, 1);

    asker_ask(fixture, conn, ZK_CREATE, "/none"); /* send_multi removes this node */
    set_data(fixture, conn, "/none", "x", 1);     /* Without data it would be a directory. */
    replica_fixture_turn(fixture);
    replica_fixture_send_op(fixture, mount, 1, REQUEST_LINK(AT("/none"), .to = AT("/other"))->op);
    assert_int_equal(mount->answer_err, ERR_OK);
    buffer_clear(&conn->bytes);
    send_multi(fixture, conn, /* goes_on */ false);
    turn_until(fixture, conn, 1);
    assert_int_equal(asker_code(conn), ZK_OK);
    assert_int_equal(get_be32(conn->bytes.data + ASKER_HEADER_BYTES), ZK_DELETE);
}

/* Removals free space. */
TEST_F(a_transaction_in_packets_may_remove_nodes_while_the_disk_is_low)
{
    struct client_conn *conn = asker_attached(fixture);
    struct jute_in in;

    fixture->holding = true;
    upkeep_log_saved(fixture->replica, &(struct log_saved){.low_space = true});
    asker_ask(fixture, conn, ZK_CREATE, "/more");
    send_multi(fixture, conn, /* goes_on */ true);
    send_multi(fixture, conn, /* goes_on */ false);
    fixture->holding = false;
    turn_until(fixture, conn, 2);
    in = jute_in(conn->bytes.data, conn->bytes.len);
    expect_code(&in, ZK_SYSTEM_ERROR);
    expect_code(&in, ZK_OK); /* The parts have errors of their own. */
}

/* This holds for any kind of waiting request. */
TEST_F(a_client_with_many_waiting_requests_is_no_longer_read)
{
    static const int32_t types[] = {ZK_SYNC, ZK_EXISTS, ZK_CREATE, ZK_AUTH};
    static char path[FILE_BYTES_MAX / 2];

    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        struct client_conn *conn = asker_attached(fixture);
        size_t sent = 0;

        memset(path, 'x', sizeof path - 1);
        conn->is_slow = true;
        asker_ask(fixture, conn, ZK_EXISTS, "/");
        while (!client_is_full(fixture->replica, conn->client)) {
            asker_ask(fixture, conn, types[i], path);
            (void)replica_turn(fixture->replica, fixture->now_ms, 0);
            sent += sizeof path;
            assert_true(sent <= WRITES_WAITING_BYTES_MAX);
        }
        asker_leave(fixture, conn);
        conn->is_slow = false;
    }
}

/* The environment has cut the request's long data out. That data goes to the log while the request still waits. */
TEST_F(a_client_with_a_large_waiting_request_is_no_longer_read)
{
    static const uint8_t bytes[ZK_PIECE_BYTES];
    struct client_conn *conn = slow_with_node(fixture);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    struct zk_piece piece = {.data = 1, .bytes = bytes, .len = sizeof bytes};

    asker_ask(fixture, conn, ZK_GET_EPHEMERALS, "/");
    for (; piece.number < WRITES_WAITING_BYTES_MAX / ZK_PIECE_BYTES; piece.number++) {
        assert_int_equal(zk_piece(fixture->replica, conn->client, &piece), ERR_OK);
        replica_fixture_turn(fixture);
    }
    assert_false(client_is_full(fixture->replica, conn->client));
    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_SET_DATA);
    jute_put_bytes(&out, "/a", 2);
    jute_put_int(&out, (int32_t)ZK_CUT_MARK);
    jute_put_int(&out, 1);
    jute_put_int(&out, (int32_t)WRITES_WAITING_BYTES_MAX);
    jute_put_int(&out, -1);
    asker_send(fixture, conn, &packet);
    assert_true(client_is_full(fixture->replica, conn->client));
    conn->is_slow = false;
    turn_until(fixture, conn, 2);
    assert_false(client_is_full(fixture->replica, conn->client));
}

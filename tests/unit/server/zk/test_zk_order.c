/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the order of requests that a ZooKeeper client sends without waiting. Each request sees all earlier ones
 * and no later one, however long it takes and however slow the client is.
 */
#include "server/clients/client.h"
#include "server/ensemble/upkeep.h"
#include "server/zk/zk_auth.h"
#include "server/zk/zk_internal.h"
#include "tests/lib/asker.h"

#define READS 20 /* large reads sent at a time */
#define PAIRS 200

REPLICA_FIXTURE(0);

#define EXPECT_ANSWER(conn, code_) assert_int_equal(asker_await(conn).code, code_)

static void expect_data(struct client_conn *conn, const char *data)
{
    struct jute_in body = asker_await_ok(conn);

    assert_true(asker_is(jute_bytes(&body), data));
}

/* Returns a text of `len` letters, valid until the next call. */
static const char *letters(size_t len)
{
    static char text[COMMAND_BYTES_MAX + 1];

    memset(text, 'x', len);
    text[len] = '\0';
    return text;
}

/* Creates /a and returns a client that reads no answers. */
static struct client_conn *slow_with_node(void)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/a");
    conn->is_slow = true;
    return conn;
}

/* ---- reads between writes ---- */

/* Lists /many between two writes to it, and lets none of them finish. */
static void list_between_writes(struct client_conn *conn)
{
    ASK(conn, ZK_CREATE, "/many/before");
    ASK(conn, ZK_GET_CHILDREN, "/many");
    ASK(conn, ZK_CREATE, "/many/after");
    replica_fixture_step(the_fixture, 1);
}

static void expect_listing_between_writes(struct client_conn *conn)
{
    EXPECT_ANSWER(conn, ZK_OK);
    struct jute_in names = asker_await_ok(conn);
    assert_true(asker_lists(names, "before"));
    assert_false(asker_lists(names, "after"));
    EXPECT_ANSWER(conn, ZK_OK);
}

TEST_F(a_read_of_many_iterations_does_not_show_later_writes)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/many");
    asker_create_many(conn, "/many", 0);
    list_between_writes(conn);
    expect_listing_between_writes(conn);
}

TEST_F(a_read_of_a_directory_that_becomes_large_does_not_show_later_writes)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/many");
    asker_send_creates(conn, "/many", 0, ASKER_MANY);
    replica_fixture_step(fixture, 1);
    list_between_writes(conn);
    EXPECT_ANSWER(conn, ZK_OK);
    expect_listing_between_writes(conn);
}

TEST_F(a_read_of_a_slow_client_does_not_show_later_writes)
{
    struct client_conn *conn = slow_with_node();

    ASK(conn, ZK_SET_DATA, "/a", .data = "1");
    ASK(conn, ZK_GET_DATA, "/a");
    ASK(conn, ZK_SET_DATA, "/a", .data = "2");
    replica_fixture_iteration(fixture);
    conn->is_slow = false;
    EXPECT_ANSWER(conn, ZK_OK);
    expect_data(conn, "1");
    EXPECT_ANSWER(conn, ZK_OK);
}

TEST_F(large_answers_to_a_slow_client_wait_and_so_do_later_writes)
{
    struct client_conn *conn = slow_with_node();
    const char *data = letters(FILE_BYTES_MAX / 2);

    ASK(conn, ZK_SET_DATA, "/a", .data = data);
    for (int i = 0; i < READS; i++) {
        ASK(conn, ZK_GET_DATA, "/a");
    }
    ASK(conn, ZK_SET_DATA, "/a", .data = "2");
    replica_fixture_iteration(fixture);
    assert_true(conn->bytes.len < SEND_QUEUE_BYTES_MAX);
    conn->is_slow = false;
    EXPECT_ANSWER(conn, ZK_OK);
    for (int i = 0; i < READS; i++) {
        expect_data(conn, data);
    }
    EXPECT_ANSWER(conn, ZK_OK);
}

TEST_F(answers_wait_in_order_until_there_is_room)
{
    struct client_conn *conn = slow_with_node();

    ASK(conn, ZK_EXISTS, "/");
    ASK(conn, ZK_EXISTS, "/none");
    replica_fixture_iteration(fixture);
    assert_int_equal(conn->bytes.len, 0);
    conn->is_slow = false;
    replica_fixture_iteration(fixture);
    assert_int_equal(asker_take(conn).code, ZK_OK);
    assert_int_equal(asker_take(conn).code, ZK_NO_NODE);
}

TEST_F(a_write_after_a_sync_is_proposed_when_the_sync_ends)
{
    struct client_conn *conn = asker_new();

    ASK(conn, ZK_SYNC, "/");
    ASK(conn, ZK_EXISTS, "/new");
    ASK(conn, ZK_CREATE, "/new");
    replica_fixture_run_until_idle(fixture);
    assert_int_equal(asker_take(conn).code, ZK_OK);
    assert_int_equal(asker_take(conn).code, ZK_NO_NODE);
    assert_int_equal(asker_take(conn).code, ZK_OK);
}

/* Otherwise each write would cost its own round of the log. */
TEST_F(many_small_listings_do_not_split_the_writes_between_them)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/a");
    for (int i = 0; i < 2 * PAIRS; i++) {
        ASK(conn, ZK_SET_DATA, "/a"); /* These open the client's window. */
    }
    replica_fixture_run_until_idle(fixture);
    uint64_t before = fixture->last;
    for (int i = 0; i < PAIRS; i++) {
        ASK(conn, ZK_SET_DATA, "/a", .data = letters(1000));
        ASK(conn, ZK_GET_CHILDREN, "/a");
    }
    replica_fixture_step(fixture, 1);
    assert_int_equal(fixture->last - before, PAIRS);
}

TEST_F(requests_after_the_end_of_a_session_are_not_executed)
{
    struct client_conn *conn = asker_new();
    struct client_conn *other = asker_new();

    ASK(conn, ZK_CREATE, "/before");
    ASK(conn, ZK_CLOSE_SESSION, "");
    ASK(conn, ZK_CREATE, "/after");
    replica_fixture_run_until_idle(fixture);
    assert_true(conn->closed);
    assert_int_equal(ASK_NOW(other, ZK_EXISTS, "/before"), ZK_OK);
    assert_int_equal(ASK_NOW(other, ZK_EXISTS, "/after"), ZK_NO_NODE);
}

TEST_F(an_auth_applies_only_to_the_requests_after_it)
{
    struct client_conn *conn = asker_new();

    asker_create(conn, "/many");
    asker_create_many(conn, "/many", 0);
    ASK(conn, ZK_GET_CHILDREN, "/many");
    ASK(conn, ZK_CREATE, "/early", .scheme = "auth");
    asker_authenticate(conn);
    ASK(conn, ZK_CREATE, "/late", .scheme = "auth");
    EXPECT_ANSWER(conn, ZK_OK);
    EXPECT_ANSWER(conn, ZK_INVALID_ACL);
    EXPECT_ANSWER(conn, ZK_OK);
    EXPECT_ANSWER(conn, ZK_OK);
}

/* ---- transactions ---- */

/* Sends one packet of a transaction, with one part. */
static void send_packet(struct client_conn *conn, const struct asker_request *part, bool is_last)
{
    (void)asker_begin(ZK_MULTI | (is_last ? 0 : ZK_CONTINUES));
    asker_put_part(part);
    if (is_last) {
        asker_put_end();
    }
    assert_ok(asker_send(conn));
}

static void delete_in_two_packets(struct client_conn *conn)
{
    send_packet(conn, ASKER_REQUEST(ZK_DELETE, "/none"), /* is_last */ false);
    send_packet(conn, ASKER_REQUEST(ZK_DELETE, "/none"), /* is_last */ true);
}

/* A ZooKeeper client disconnects if it gets two answers to one request. */
TEST_F(a_transaction_in_packets_has_one_answer_even_if_it_changes_nothing)
{
    struct client_conn *conn = asker_new();

    delete_in_two_packets(conn);
    EXPECT_ANSWER(conn, ZK_OK);
    assert_int_equal(conn->bytes.len, 0);
    zk_of(conn->client)->is_read_only = true;
    delete_in_two_packets(conn);
    replica_fixture_iteration(fixture);
    EXPECT_ANSWER(conn, ZK_NOT_READ_ONLY);
    assert_int_equal(conn->bytes.len, 0);
}

TEST_F(a_transaction_with_a_packet_too_large_for_the_log_is_refused)
{
    struct client_conn *conn = asker_new();

    send_packet(conn, ASKER_REQUEST(ZK_CREATE, "/a", .data = letters(COMMAND_BYTES_MAX)), false);
    send_packet(conn, ASKER_REQUEST(ZK_DELETE, "/none"), /* is_last */ true);
    EXPECT_ANSWER(conn, ZK_BAD_ARGUMENTS);
}

TEST_F(the_further_packets_of_a_refused_transaction_take_no_memory)
{
    struct client_conn *conn = asker_new();

    send_packet(conn, ASKER_REQUEST(ZK_CREATE, "/a", .data = letters(COMMAND_BYTES_MAX)), false);
    send_packet(conn, ASKER_REQUEST(ZK_CREATE2, "/b"), /* is_last */ false);
    assert_int_equal(zk_of(conn->client)->pieces.stats.len, 0);
    send_packet(conn, ASKER_REQUEST(ZK_CREATE2, "/c"), /* is_last */ true);
    EXPECT_ANSWER(conn, ZK_BAD_ARGUMENTS);
}

/* The transaction lacks its end. A replica that expanded all parts would find that, and answer with another error. */
TEST_F(a_transaction_is_refused_as_soon_as_its_expanded_acls_exceed_a_command)
{
    const size_t id_bytes = ACL_BYTES_MAX / 2;
    struct client_conn *conn = asker_new();

    assert_ok(zk_auth_add_user(&fixture->replica->zk->options, zk_of(conn->client), "sasl",
                               letters(id_bytes)));
    (void)asker_begin(ZK_MULTI);
    for (size_t i = 0; i <= COMMAND_BYTES_MAX / id_bytes; i++) {
        PUT_PART(ZK_CREATE, "/a", .scheme = "auth");
    }
    assert_ok(asker_send(conn));
    EXPECT_ANSWER(conn, ZK_BAD_ARGUMENTS);
}

TEST_F(a_transaction_answers_with_the_requested_path_below_an_escaped_name)
{
    struct client_conn *mount = conn_with_session(&admin_origin);
    struct client_conn *conn = asker_new();

    assert_ok(conn_ask(mount,
                       REQUEST_CREATE(AT("/caf\xe9"), .kind = WIRE__KIND__KIND_DIR, .mode = 0777)));
    send_packet(conn, ASKER_REQUEST(ZK_CREATE, "/caf%e9/x"), /* is_last */ true);
    struct jute_in body = asker_await_ok(conn);
    asker_take_part(&body, ZK_CREATE);
    assert_true(asker_is(jute_bytes(&body), "/caf%e9/x"));
}

TEST_F(a_transaction_reports_the_removal_of_one_of_several_names_as_a_delete)
{
    struct client_conn *mount = conn_with_session(&admin_origin);
    struct client_conn *conn = asker_new();

    asker_create(conn, "/a");
    /* The node needs data, because a node without data counts as a directory and cannot be linked. */
    ASK(conn, ZK_SET_DATA, "/a", .data = "x");
    EXPECT_ANSWER(conn, ZK_OK);
    assert_ok(conn_ask(mount, REQUEST_LINK(AT("/a"), .to = AT("/other"))));
    send_packet(conn, ASKER_REQUEST(ZK_DELETE, "/a"), /* is_last */ true);
    struct jute_in body = asker_await_ok(conn);
    asker_take_part(&body, ZK_DELETE);
}

TEST_F(a_transaction_in_packets_may_remove_nodes_while_the_disk_is_low)
{
    struct client_conn *conn = asker_new();

    upkeep_log_saved(fixture->replica, &(struct log_saved){.low_space = true});
    ASK(conn, ZK_CREATE, "/more");
    delete_in_two_packets(conn);
    EXPECT_ANSWER(conn, ZK_SYSTEM_ERROR);
    /* The transaction is admitted. The errors of its parts are in the body of the answer. */
    EXPECT_ANSWER(conn, ZK_OK);
}

/* ---- the limit of waiting requests ---- */

TEST_F(a_client_with_many_waiting_requests_of_any_type_is_no_longer_read)
{
    static const int32_t types[] = {ZK_SYNC, ZK_EXISTS, ZK_CREATE, ZK_AUTH};
    const char *path = letters(FILE_BYTES_MAX / 2 - 1);

    for (size_t i = 0; i < COUNT(types); i++) {
        struct client_conn *conn = asker_new();
        conn->is_slow = true;
        ASK(conn, ZK_EXISTS, "/");
        for (size_t sent = 1; !client_is_full(fixture->replica, conn->client); sent++) {
            assert_true(sent * (FILE_BYTES_MAX / 2) <= WRITES_WAITING_BYTES_MAX);
            ASK(conn, types[i], path);
            replica_fixture_step(fixture, 1);
        }
        asker_leave(conn);
    }
}

/* The connection passes the request's long data on in pieces, which go to the log at once. The request itself arrives
 * later and must wait. Only then does its data count towards the client's limit. */
TEST_F(a_client_with_a_large_waiting_request_is_no_longer_read)
{
    static const uint8_t bytes[ZK_PIECE_BYTES];
    struct client_conn *conn = slow_with_node();
    struct zk_piece piece = {.data = 1, .bytes = bytes, .len = sizeof bytes};

    ASK(conn, ZK_GET_EPHEMERALS, "/");
    for (; piece.number < WRITES_WAITING_BYTES_MAX / ZK_PIECE_BYTES; piece.number++) {
        assert_ok(zk_piece(fixture->replica, conn->client, &piece));
        replica_fixture_iteration(fixture);
    }
    assert_false(client_is_full(fixture->replica, conn->client));
    struct jute_out *out = asker_begin(ZK_SET_DATA);
    asker_put_text("/a");
    jute_put_int(out, (int32_t)ZK_CUT_MARK);
    jute_put_int(out, 1);
    jute_put_int(out, (int32_t)WRITES_WAITING_BYTES_MAX);
    jute_put_int(out, ZK_ANY_VERSION);
    assert_ok(asker_send(conn));
    assert_true(client_is_full(fixture->replica, conn->client));
    conn->is_slow = false;
    (void)asker_await(conn);
    (void)asker_await(conn);
    assert_false(client_is_full(fixture->replica, conn->client));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A ZooKeeper client's connection at its replica: cut packets and random bytes, listings of a
 * directory that changes, answers that wait for room.
 */
#include "common/version.h"
#include "server/zk/zk.h"
#include "tests/lib/asker.h"
#include "tests/lib/test.h"

#define ROUNDS 300u

static int set_up(void **state)
{
    int status = replica_fixture_begin(
        state, (struct replica_settings){.feature_level = FEATURE_LEVEL_MAX,
                                         .zookeeper = {.connections_max = 2, .words = "mntr"}});

    replica_fixture_pass_time(*state, 1500); /* The leader checks the level once a second. */
    return status;
}

FIXTURE(struct replica_fixture, set_up, replica_fixture_teardown);

/* True if the received listing has that name. *out_count is the number of its names. */
static bool lists(const struct client_conn *conn, const char *name, size_t *out_count)
{
    struct jute_in in =
        jute_in(conn->bytes.data + ASKER_HEADER_BYTES, conn->bytes.len - ASKER_HEADER_BYTES);
    size_t count = jute_count(&in, 4);
    bool found = false;

    assert_int_equal(get_be32(conn->bytes.data), conn->bytes.len - 4);
    for (size_t i = 0; i < count; i++) {
        struct jute_bytes one = jute_bytes(&in);
        found = found || (one.len == strlen(name) && memcmp(one.data, name, one.len) == 0);
    }
    assert_false(in.bad);
    *out_count = count;
    return found;
}

/* Runs all turns that need no time to pass. */
static void settle(struct replica_fixture *fixture)
{
    do {
        replica_fixture_turn(fixture);
    } while (fixture->due_ms <= fixture->now_ms);
}

/* ---- tests ---- */

TEST_F(a_listing_of_many_pages_is_the_state_of_its_beginning)
{
    struct client_conn *conn = asker_attached(fixture);
    struct client_conn *other = asker_attached_at(fixture, 1);
    size_t count = 0;

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    asker_make_many(fixture, conn, "/many");
    asker_ask(fixture, conn, ZK_GET_CHILDREN2, "/many");
    asker_turn_once(fixture);
    assert_int_equal(conn->bytes.len, ASKER_HEADER_BYTES + 4); /* no names yet */
    asker_ask(fixture, other, ZK_CREATE, "/many/new");
    asker_ask(fixture, other, ZK_DELETE, "/many/7");
    asker_ask(fixture, other, ZK_DELETE, "/many/8");
    asker_ask(fixture, other, ZK_CREATE, "/many/8");
    replica_fixture_turn(fixture);
    for (int i = 0; i < 4; i++) {
        asker_turn_once(fixture);
    }
    assert_false(lists(conn, "new", &count));
    assert_int_equal(count, ASKER_MANY);
    assert_true(lists(conn, "7", &count));
    assert_true(lists(conn, "8", &count));
    assert_true(lists(conn, "2499", &count));
}

TEST_F(a_listing_does_not_show_later_writes_of_its_session)
{
    struct client_conn *conn = asker_attached(fixture);
    size_t listing = 0;
    size_t count = 0;

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    asker_make_many(fixture, conn, "/many");
    asker_ask(fixture, conn, ZK_GET_CHILDREN2, "/many");
    asker_turn_once(fixture);
    asker_ask(fixture, conn, ZK_CREATE, "/many/new");
    asker_ask(fixture, conn, ZK_EXISTS, "/many/new");
    settle(fixture);
    listing = 4 + get_be32(conn->bytes.data);
    assert_true(conn->bytes.len > listing); /* The other two requests are answered. */
    conn->bytes.len = listing;
    assert_false(lists(conn, "new", &count));
    assert_int_equal(count, ASKER_MANY);
}

TEST_F(a_write_after_a_sync_is_sent_when_the_sync_ends)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_ask(fixture, conn, ZK_SYNC, "/");
    asker_ask(fixture, conn, ZK_EXISTS, "/new");
    asker_ask(fixture, conn, ZK_CREATE, "/new");
    settle(fixture);
    buffer_consume(&conn->bytes, 4 + get_be32(conn->bytes.data));
    assert_int_equal(asker_code(conn), ZK_NO_NODE);
    buffer_consume(&conn->bytes, ASKER_HEADER_BYTES);
    assert_int_equal(asker_code(conn), ZK_OK);
}

TEST_F(a_listing_whose_client_leaves_is_forgotten)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    asker_make_many(fixture, conn, "/many");
    asker_ask(fixture, conn, ZK_GET_CHILDREN2, "/many");
    asker_turn_once(fixture);
    asker_leave(fixture, conn);
    asker_turn_once(fixture);
    assert_int_equal(conn->bytes.len, 0);
}

TEST_F(a_listing_of_a_directory_that_is_removed_fails_with_no_node)
{
    struct client_conn *conn = asker_attached(fixture);

    asker_ask(fixture, conn, ZK_CREATE, "/many");
    asker_make_many(fixture, conn, "/many");
    asker_ask(fixture, conn, ZK_GET_CHILDREN2, "/none");
    assert_int_equal((int32_t)get_be32(conn->bytes.data + ASKER_HEADER_BYTES - 4), -101);
}

TEST_F(answers_wait_in_order_until_there_is_room)
{
    struct client_conn *conn = asker_attached(fixture);

    conn->is_slow = true;
    asker_ask(fixture, conn, ZK_EXISTS, "/");
    asker_ask(fixture, conn, ZK_EXISTS, "/none");
    replica_fixture_turn(fixture);
    assert_int_equal(conn->bytes.len, 0);
    conn->is_slow = false;
    replica_fixture_turn(fixture);
    assert_int_equal(get_be32(conn->bytes.data + ASKER_HEADER_BYTES - 4), 0);
    assert_int_equal((int32_t)get_be32(conn->bytes.data + conn->bytes.len - 4), -101);
}

TEST_F(an_address_with_too_many_connections_is_closed)
{
    struct client_conn *first = asker_attached(fixture);
    struct client_conn *second = asker_attached_at(fixture, 1);
    struct client_conn *third = asker_come(fixture, 2);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    asker_put_connect(&out);
    assert_int_equal(asker_hand_in(fixture, third, &packet), ERR_OK);
    assert_true(third->closed);
    asker_leave(fixture, third);
    asker_leave(fixture, second);
    asker_leave(fixture, first);
    buffer_done(&packet);
    (void)asker_attached(fixture); /* There is room again. */
}

TEST_F(a_word_is_answered_and_one_that_is_not_allowed_is_not)
{
    struct client_conn *conn = asker_come(fixture, 0);

    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)"mntr"), ERR_OK);
    assert_true(conn->closed);
    assert_memory_equal(conn->bytes.data, "zk_version\t", 11);
    asker_leave(fixture, conn);
    conn = asker_come(fixture, 0);
    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)"ruok"), ERR_OK);
    assert_memory_equal(conn->bytes.data, "ruok is not executed", 20);
    asker_leave(fixture, conn);
    conn = asker_come(fixture, 0);
    assert_int_equal(zk_word(fixture->replica, conn->client, (const uint8_t *)"abcd"),
                     ERR_MALFORMED);
}

/* ZooKeeper accepts such a request too. */
TEST_F(a_connect_request_of_another_version_with_extra_bytes_is_accepted)
{
    struct client_conn *conn = asker_come(fixture, 0);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    asker_put_connect(&out);
    put_be32(packet.data, 7);
    jute_put_int(&out, 1);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    replica_fixture_turn(fixture);
    assert_int_equal(get_be32(conn->bytes.data + 4), 0);
    assert_int_not_equal(get_be64(conn->bytes.data + 12), 0);
    buffer_done(&packet);
}

TEST_F(every_cut_of_a_connect_request_is_refused_or_answered)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    size_t whole = 0;

    asker_put_connect(&out);
    whole = packet.len;
    for (packet.len = 0; packet.len < whole - 1; packet.len++) {
        struct client_conn *conn = asker_come(fixture, 0);
        assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_MALFORMED);
        asker_leave(fixture, conn);
    }
    buffer_done(&packet);
}

/* Requests with random bits flipped and ends cut off are answered, or refused by the connection. */
TEST_F(random_bytes_are_answered_or_refused)
{
    unsigned seed = 7;
    struct client_conn *conn = asker_attached(fixture);
    struct buffer packet = {0};

    for (unsigned round = 0; round < ROUNDS; round++) {
        struct jute_out out = {.buffer = &packet};
        enum err err = ERR_OK;
        buffer_clear(&packet);
        jute_put_int(&out, (int32_t)round);
        jute_put_int(&out, 3 + (int32_t)(round % 10)); /* reads; a write would fill the log */
        jute_put_bytes(&out, "/a", 2);
        jute_put_int(&out, 1);
        for (int k = 0; k < 3; k++) {
            packet.data[8 + (size_t)rand_r(&seed) % (packet.len - 8)] ^=
                (uint8_t)(1 << rand_r(&seed) % 8);
        }
        packet.len -= (size_t)rand_r(&seed) % 4;
        err = asker_hand_in(fixture, conn, &packet);
        assert_true(err == ERR_OK || err == ERR_MALFORMED);
        replica_fixture_turn(fixture);
        if (err != ERR_OK || conn->closed) {
            asker_leave(fixture, conn);
            conn = asker_attached(fixture);
        }
    }
    buffer_done(&packet);
}

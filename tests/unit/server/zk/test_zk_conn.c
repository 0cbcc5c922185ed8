/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of a ZooKeeper client's connection: connect requests, malformed packets, pings and four-letter words.
 */
#include "server/zk/zk.h"
#include "tests/lib/asker.h"

REPLICA_FIXTURE(.zookeeper = {.connections_max = 2, .words = "mntr"});

TEST_F(a_connection_above_the_limit_of_its_address_is_closed)
{
    struct client_conn *first = asker_new();
    struct client_conn *second = asker_new();
    struct client_conn *third = conn_new(&asker_origin);

    (void)asker_begin_connect();
    assert_ok(asker_send(third));
    assert_true(third->closed);
    asker_leave(third);
    asker_leave(second);
    asker_leave(first);
    (void)asker_new(); /* There is room again. */
}

TEST_F(only_allowed_words_are_executed)
{
    assert_memory_equal(asker_word_text("mntr"), "zk_version\t", 11);
    assert_memory_equal(asker_word_text("ruok"), "ruok is not executed", 20);
    struct client *client = conn_new(&asker_origin)->client;
    assert_int_equal(zk_word(fixture->replica, client, (const uint8_t *)"abcd"), ERR_MALFORMED);
}

TEST_F(a_ping_is_answered_with_the_xid_for_pings)
{
    struct client_conn *conn = asker_new();

    (void)asker_begin(ZK_PING);
    assert_ok(asker_send(conn));
    assert_int_equal(conn->bytes.len, ASKER_HEADER_BYTES);
    assert_int_equal(asker_take(conn).xid, ZK_XID_PING);
}

/* ZooKeeper accepts such a request too. */
TEST_F(a_connect_request_of_another_version_with_extra_bytes_is_accepted)
{
    struct client_conn *conn = conn_new(&asker_origin);

    jute_put_int(asker_begin_connect(), 1);
    put_be32(fixture->packet.data, 7);
    assert_ok(asker_send(conn));
    replica_fixture_iteration(fixture);
    assert_int_equal(get_be32(conn->bytes.data + 4), 0);      /* the version */
    assert_int_not_equal(get_be64(conn->bytes.data + 12), 0); /* the session */
}

/* Only the last byte of the request is optional, so every shorter request is malformed. */
TEST_F(a_truncated_connect_request_is_refused)
{
    size_t whole = asker_begin_connect()->buffer->len;

    for (fixture->packet.len = 0; fixture->packet.len < whole - 1; fixture->packet.len++) {
        struct client_conn *conn = conn_new(&asker_origin);
        assert_int_equal(asker_send(conn), ERR_MALFORMED);
        asker_leave(conn);
    }
}

TEST_F(a_request_with_flipped_bits_and_a_cut_end_is_answered_or_refused)
{
    struct client_conn *conn = asker_new();
    struct buffer *packet = &fixture->packet;
    unsigned seed = 7;

    for (int32_t round = 0; round < 300; round++) {
        /* Most of these types are reads, which do not fill the fixture's log. */
        struct jute_out *out = asker_begin(3 + round % 10);
        asker_put_text("/a");
        jute_put_int(out, 1);
        for (int k = 0; k < 3; k++) {
            packet->data[8 + (size_t)rand_r(&seed) % (packet->len - 8)] ^=
                (uint8_t)(1 << rand_r(&seed) % 8);
        }
        packet->len -= (size_t)rand_r(&seed) % 4;
        enum err err = asker_send(conn);
        assert_true(err == ERR_OK || err == ERR_MALFORMED);
        replica_fixture_iteration(fixture);
        if (err != ERR_OK || conn->closed) {
            asker_leave(conn);
            conn = asker_new();
        }
    }
}

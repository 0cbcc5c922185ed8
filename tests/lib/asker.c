/* SPDX-License-Identifier: Apache-2.0
 *
 * Hand-made ZooKeeper clients for the tests of server/zk.
 */
#include "tests/lib/asker.h"
#include "server/clients/client.h"
#include "server/zk/zk.h"
#include "tests/lib/test.h"

struct client_conn *asker_come(struct replica_fixture *fixture, size_t at)
{
    static const struct client_origin origin = {.uid = 65534, .address = "127.0.0.1:1"};
    struct client_conn *conn = &fixture->conn[at];

    conn->client = client_opened(fixture->replica, conn, &origin);
    assert_non_null(conn->client);
    return conn;
}

void asker_leave(struct replica_fixture *fixture, struct client_conn *conn)
{
    client_closed(fixture->replica, conn->client);
    buffer_clear(&conn->bytes);
    conn->closed = false;
    replica_fixture_turn(fixture);
}

enum err asker_hand_in(struct replica_fixture *fixture, struct client_conn *conn,
                       const struct buffer *packet)
{
    return zk_packet(fixture->replica, conn->client, packet->data, packet->len);
}

void asker_send(struct replica_fixture *fixture, struct client_conn *conn, struct buffer *packet)
{
    assert_int_equal(asker_hand_in(fixture, conn, packet), ERR_OK);
    buffer_done(packet);
}

void asker_put_connect(struct jute_out *out)
{
    jute_put_int(out, 0);
    jute_put_long(out, 0);
    jute_put_int(out, 10000);
    jute_put_long(out, 0);
    jute_put_bytes(out, "0123456789abcdef", 16);
    jute_put_bool(out, false);
}

struct client_conn *asker_attached_at(struct replica_fixture *fixture, size_t at)
{
    struct client_conn *conn = asker_come(fixture, at);
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    asker_put_connect(&out);
    assert_int_equal(asker_hand_in(fixture, conn, &packet), ERR_OK);
    replica_fixture_turn(fixture);
    assert_true(conn->bytes.len > 8);
    buffer_clear(&conn->bytes);
    buffer_done(&packet);
    return conn;
}

struct client_conn *asker_attached(struct replica_fixture *fixture)
{
    return asker_attached_at(fixture, 0);
}

void asker_put_create(struct jute_out *out, const char *path, const char *data)
{
    jute_put_bytes(out, path, strlen(path));
    jute_put_bytes(out, data, strlen(data));
    jute_put_int(out, 1);
    jute_put_int(out, 31);
    jute_put_bytes(out, "world", 5);
    jute_put_bytes(out, "anyone", 6);
    jute_put_int(out, 0);
}

void asker_ask(struct replica_fixture *fixture, struct client_conn *conn, int32_t type,
               const char *path)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};

    jute_put_int(&out, 1);
    jute_put_int(&out, type);
    if (type == ZK_CREATE) {
        asker_put_create(&out, path, "");
    } else {
        jute_put_bytes(&out, path, strlen(path));
        if (type == ZK_DELETE) {
            jute_put_int(&out, -1);
        } else {
            jute_put_bool(&out, false);
        }
    }
    asker_send(fixture, conn, &packet);
}

void asker_make_many(struct replica_fixture *fixture, struct client_conn *conn, const char *dir)
{
    asker_make_many_from(fixture, conn, dir, 0);
}

void asker_make_many_from(struct replica_fixture *fixture, struct client_conn *conn,
                          const char *dir, size_t first)
{
    struct buffer packet = {0};
    struct jute_out out = {.buffer = &packet};
    char path[32];
    uint64_t term = 0;

    jute_put_int(&out, 1);
    jute_put_int(&out, ZK_MULTI);
    for (size_t i = first; i < first + ASKER_MANY; i++) {
        jute_put_int(&out, ZK_CREATE);
        jute_put_bool(&out, false);
        jute_put_int(&out, -1);
        (void)snprintf(path, sizeof path, "%s/%zu", dir, i);
        asker_put_create(&out, path, "");
    }
    jute_put_int(&out, -1);
    jute_put_bool(&out, true);
    jute_put_int(&out, -1);
    asker_send(fixture, conn, &packet);
    replica_fixture_turn(fixture);
    while (!fixture->holding && replica_applied(fixture->replica, &term) < fixture->last) {
        replica_fixture_turn(fixture); /* a transaction this large takes several turns */
    }
    buffer_clear(&conn->bytes);
}

void asker_turn_once(struct replica_fixture *fixture)
{
    (void)replica_turn(fixture->replica, fixture->now_ms, (int64_t)fixture->now_ms * 1000000);
}

int32_t asker_code(const struct client_conn *conn)
{
    assert_true(conn->bytes.len >= ASKER_HEADER_BYTES);
    return (int32_t)get_be32(conn->bytes.data + ASKER_HEADER_BYTES - 4);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Hand-made ZooKeeper clients for the tests of server/zk.
 */
#include "tests/lib/asker.h"

#include "server/clients/client.h"
#include "server/zk/zk.h"

#define PART_HEADER_BYTES 9u

const struct client_origin asker_origin = {.uid = 65534, .address = "127.0.0.1:1"};

/* ---- connections ---- */

struct client_conn *asker_new(void)
{
    struct client_conn *conn = conn_new(&asker_origin);

    (void)asker_begin_connect();
    assert_ok(asker_send(conn));
    replica_fixture_iteration(the_fixture);
    assert_true(conn->bytes.len > 8);
    buffer_clear(&conn->bytes);
    return conn;
}

void asker_leave(struct client_conn *conn)
{
    client_closed(the_fixture->replica, conn->client);
    buffer_clear(&conn->bytes);
    replica_fixture_iteration(the_fixture);
}

struct client_conn *asker_word(const char *word)
{
    struct client_conn *conn = conn_new(&asker_origin);

    assert_ok(zk_word(the_fixture->replica, conn->client, (const uint8_t *)word));
    return conn;
}

const char *asker_word_text(const char *word)
{
    struct client_conn *conn = asker_word(word);

    assert_true(conn->closed);
    buffer_append_u8(&conn->bytes, 0);
    client_closed(the_fixture->replica, conn->client);
    return (const char *)conn->bytes.data;
}

/* ---- requests ---- */

static struct jute_out *begin(int32_t first)
{
    buffer_clear(&the_fixture->packet);
    the_fixture->packet_out = (struct jute_out){.buffer = &the_fixture->packet};
    jute_put_int(&the_fixture->packet_out, first);
    return &the_fixture->packet_out;
}

struct jute_out *asker_begin(int32_t type)
{
    struct jute_out *out = begin(/* xid */ 1);

    jute_put_int(out, type);
    return out;
}

struct jute_out *asker_begin_connect(void)
{
    struct jute_out *out = begin(/* protocol version */ 0);

    jute_put_long(out, /* last zxid seen */ 0);
    jute_put_int(out, /* timeout in ms */ 10000);
    jute_put_long(out, /* session */ 0);
    asker_put_text("0123456789abcdef");
    jute_put_bool(out, /* read-only */ false);
    return out;
}

void asker_put_text(const char *text)
{
    jute_put_bytes(&the_fixture->packet_out, text, strlen(text));
}

static void put_body(const struct asker_request *request)
{
    struct jute_out *out = &the_fixture->packet_out;
    int32_t type = request->type;
    bool is_create = type == ZK_CREATE || type == ZK_CREATE2;

    asker_put_text(request->path);
    if (is_create || type == ZK_SET_DATA) {
        asker_put_text(request->data != NULL ? request->data : "");
    }
    if (is_create) {
        jute_put_int(out, /* lines of the ACL */ 1);
        jute_put_int(out, /* all permissions */ 31);
        asker_put_text(request->scheme != NULL ? request->scheme : "world");
        asker_put_text(request->scheme != NULL ? "" : "anyone");
        jute_put_int(out, /* flags */ 0);
    } else if (type == ZK_DELETE || type == ZK_SET_DATA) {
        jute_put_int(out, ZK_ANY_VERSION);
    } else if (type == ZK_ADD_WATCH || type == ZK_CHECK_WATCHES || type == ZK_REMOVE_WATCHES) {
        jute_put_int(out, request->mode);
    } else if (type != ZK_GET_ALL_CHILDREN_NUMBER) {
        jute_put_bool(out, request->watch);
    }
}

static void put_part_header(int32_t type)
{
    jute_put_int(&the_fixture->packet_out, type);
    jute_put_bool(&the_fixture->packet_out, /* done */ type == -1);
    jute_put_int(&the_fixture->packet_out, /* error */ -1);
}

void asker_put_part(const struct asker_request *part)
{
    put_part_header(part->type);
    put_body(part);
}

void asker_put_end(void)
{
    put_part_header(-1);
}

enum err asker_send(struct client_conn *conn)
{
    return zk_packet(the_fixture->replica, conn->client, the_fixture->packet.data,
                     the_fixture->packet.len);
}

void asker_ask(struct client_conn *conn, const struct asker_request *request)
{
    (void)asker_begin(request->type);
    put_body(request);
    assert_ok(asker_send(conn));
}

void asker_authenticate(struct client_conn *conn)
{
    struct jute_out *out = begin(ZK_XID_AUTH);

    jute_put_int(out, ZK_AUTH);
    jute_put_int(out, 0);
    asker_put_text("digest");
    asker_put_text("a:b");
    assert_ok(asker_send(conn));
}

/* ---- answers ---- */

bool asker_has_answer(const struct client_conn *conn)
{
    return conn->bytes.len >= 4 && conn->bytes.len >= 4 + get_be32(conn->bytes.data);
}

struct asker_answer asker_take(struct client_conn *conn)
{
    assert_true(asker_has_answer(conn));
    buffer_clear(&conn->taken);
    buffer_append(&conn->taken, conn->bytes.data + 4, get_be32(conn->bytes.data));
    buffer_consume(&conn->bytes, 4 + conn->taken.len);

    struct asker_answer answer = {.body = jute_in(conn->taken.data, conn->taken.len)};
    answer.xid = jute_int(&answer.body);
    answer.zxid = (uint64_t)jute_long(&answer.body);
    answer.code = jute_int(&answer.body);
    assert_false(answer.body.bad);
    return answer;
}

struct asker_answer asker_await(struct client_conn *conn)
{
    for (unsigned i = 0; i < ASKER_ITERATIONS_MAX && !asker_has_answer(conn); i++) {
        replica_fixture_iteration(the_fixture);
    }
    return asker_take(conn);
}

struct jute_in asker_await_ok(struct client_conn *conn)
{
    struct asker_answer answer = asker_await(conn);

    assert_int_equal(answer.code, ZK_OK);
    return answer.body;
}

bool asker_is(struct jute_bytes bytes, const char *text)
{
    return bytes.len == strlen(text) && memcmp(bytes.data, text, bytes.len) == 0;
}

bool asker_lists(struct jute_in body, const char *name)
{
    bool found = false;

    for (size_t left = jute_count(&body, 4); left > 0; left--) {
        found = asker_is(jute_bytes(&body), name) || found;
    }
    assert_false(body.bad);
    return found;
}

void asker_take_part(struct jute_in *body, int32_t type)
{
    bool is_end = type == -1 && body->left == PART_HEADER_BYTES;

    assert_int_equal(jute_int(body), type);
    assert_int_equal(jute_bool(body), is_end);
    (void)jute_int(body);
    assert_false(body->bad);
}

/* ---- steps that must succeed ---- */

void asker_create(struct client_conn *conn, const char *path)
{
    ASK(conn, ZK_CREATE, path);
    (void)asker_await_ok(conn);
}

void asker_send_creates(struct client_conn *conn, const char *dir, size_t first, size_t count)
{
    (void)asker_begin(ZK_MULTI);
    for (size_t i = first; i < first + count; i++) {
        PUT_PART(ZK_CREATE, formatted("%s/%zu", dir, i));
    }
    asker_put_end();
    assert_ok(asker_send(conn));
}

void asker_create_many(struct client_conn *conn, const char *dir, size_t first)
{
    asker_send_creates(conn, dir, first, ASKER_MANY);
    struct jute_in body = asker_await_ok(conn);
    asker_take_part(&body, ZK_CREATE);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the users that a host may act for with its key. ZooKeeper clients cannot bypass the limits of a key.
 */
#include "server/base/state.h"
#include "server/clients/client.h"
#include "server/zk/zk.h"
#include "tests/lib/bound_client.h"
#include "tests/lib/test.h"

/* From now on the client has a key for the whole tree that may not act as root. */
static void become_host_without_root(void)
{
    const uint8_t secret[KEY_SECRET_BYTES] = {2};
    struct client_origin origin = {.address = "host"};

    assert_int_equal(
        bound_ask_root(REQUEST_KEY(wire_bytes("host", 4), .path = wire_bytes("/", 1),
                                   .secret = wire_bytes(secret, sizeof secret), .no_root = true)),
        ERR_OK);
    assert_true(client_origin_of_key(bound.fixture->replica, "host", &origin));
    bound.fixture->told = NULL;
    bound.conn = &bound.fixture->conn[2];
    bound.sequence = 0;
    replica_fixture_connect_as(bound.fixture, bound.conn, &origin);
    bound_open(bound.conn, "nonce of no root");
}

static enum err ask_as(Wire__Identity *identity, Wire__Request *request)
{
    request->identity = identity;
    return bound_ask(request);
}

FIXTURE(void, bound_setup, bound_teardown);

TEST_F(root_of_a_host_with_a_limited_key_counts_as_nobody)
{
    Wire__Identity *const nobody[] = {WIRE(Identity, identity, .trusted = true), NULL};
    struct node_attr attr;
    const struct tree_address own = {.path = (const uint8_t *)"/in/own", .path_len = 7};
    const struct tree_identity trusted = {.trusted = true};

    assert_int_equal(
        bound_ask_root(REQUEST_SETATTR(AT("/in/file"), .set_mode = true, .mode = 0600)), ERR_OK);
    assert_int_equal(bound_ask_root(REQUEST_SETATTR(AT("/in"), .set_mode = true, .mode = 0777)),
                     ERR_OK);
    become_host_without_root();
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(ask_as(nobody[i], REQUEST_DATA(AT("/in/file"), .bytes_max = 9)),
                         ERR_ACCESS);
        assert_int_equal(
            ask_as(nobody[i], REQUEST_WRITE(AT("/in/file"), .append = wire_bytes("x", 1))),
            ERR_ACCESS);
    }
    /* The nodes that root creates there belong to `nobody`. */
    assert_int_equal(
        ask_as(nobody[0], REQUEST_CREATE(AT("/in/own"), .kind = WIRE__KIND__KIND_FILE)), ERR_OK);
    assert_int_equal(tree_lookup(bound.fixture->replica->tree, &own, &trusted, &attr, NULL),
                     ERR_OK);
    assert_int_equal(attr.uid, UID_NOBODY);
}

/* Checks which nodes this user may read and write. */
static void expect_access(Wire__Identity *who, enum err expected)
{
    assert_int_equal(ask_as(who, REQUEST_DATA(AT("/in/file"), .bytes_max = 9)), expected);
    assert_int_equal(ask_as(who, REQUEST_WRITE(AT("/in/file"), .append = wire_bytes("x", 1))),
                     expected);
}

TEST_F(users_of_a_host_with_a_limited_key_are_checked_against_the_modes)
{
    uint32_t groups[] = {7, 0};
    Wire__Identity *const owner = WIRE(Identity, identity, .uid = 1000, .gid = 1000);
    Wire__Identity *const other = WIRE(Identity, identity, .trusted = true, .uid = 1001);
    Wire__Identity *const member =
        WIRE(Identity, identity, .uid = 1001, .gid = 1001, .groups = groups, .n_groups = 2);

    assert_int_equal(
        bound_ask_root(REQUEST_SETATTR(AT("/in/file"), .set_mode = true, .mode = 0660,
                                       .set_uid = true, .uid = 1000, .set_gid = true, .gid = 7)),
        ERR_OK);
    become_host_without_root();
    expect_access(owner, ERR_OK);
    expect_access(other, ERR_ACCESS);
    expect_access(member, ERR_OK);
    /* The group of root maps to that of `nobody`, too. */
    assert_int_equal(bound_ask_root(REQUEST_SETATTR(AT("/in/file"), .set_gid = true, .gid = 0)),
                     ERR_OK);
    expect_access(member, ERR_ACCESS);
    expect_access(other, ERR_ACCESS);
}

static enum err ask_for_word(const struct client_origin *origin)
{
    struct client_conn conn = {.client = NULL};

    conn.client = client_opened(bound.fixture->replica, &conn, origin);
    assert_non_null(conn.client);
    enum err err = zk_word(bound.fixture->replica, conn.client, (const uint8_t *)"srvr");
    client_closed(bound.fixture->replica, conn.client);
    buffer_done(&conn.bytes);
    return err;
}

TEST_F(a_zookeeper_client_needs_a_key_without_limits)
{
    struct client_origin origin = {.address = "host"};

    assert_true(client_origin_of_key(bound.fixture->replica, "web", &origin));
    assert_int_equal(ask_for_word(&origin), ERR_KEY_LIMITED);
    assert_int_equal(bound_add_key("reader", "/", /* read_only */ true), ERR_OK);
    assert_true(client_origin_of_key(bound.fixture->replica, "reader", &origin));
    assert_int_equal(ask_for_word(&origin), ERR_KEY_LIMITED);
    assert_int_equal(bound_add_key("whole", "/", /* read_only */ false), ERR_OK);
    assert_true(client_origin_of_key(bound.fixture->replica, "whole", &origin));
    assert_int_equal(ask_for_word(&origin), ERR_OK);
}

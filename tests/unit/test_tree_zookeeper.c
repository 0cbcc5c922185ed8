/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree's features for ZooKeeper clients: sessions with ordered commands, ACLs, names, and the nodes
 * that clients expect.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

/* The ids of a client, or an ACL, of one line. */
static void line_of(struct buffer *out, uint32_t perms, const char *scheme, const char *id)
{
    struct acl_line acl = {.perms = perms,
                           .scheme = (const uint8_t *)scheme,
                           .scheme_len = (uint8_t)strlen(scheme),
                           .id = (const uint8_t *)id,
                           .id_len = (uint16_t)strlen(id)};

    assert_int_equal(acl_append(out, &acl), ERR_OK);
}

/* Opens a session of a ZooKeeper client, with these ids, and uses it from now on. */
static void become_client(struct tree_fixture *fixture, struct buffer *ids, uint8_t seed)
{
    fixture_open_in_order(fixture, seed);
    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    fixture->identity.zookeeper = wire_bytes(ids->data, ids->len);
}

static void begin(struct tree_fixture *fixture, struct buffer *ids)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    line_of(ids, 0, "ip", "10.1.2.3");
    become_client(fixture, ids, 77);
}

static enum err create_as(struct tree_fixture *fixture, uint64_t sequence, const char *path)
{
    return fixture_apply_as(
        fixture, sequence,
        REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_PLAIN, .mode = 0644)->op);
}

static enum err set_acl(struct tree_fixture *fixture, const char *path, const struct buffer *acl)
{
    return fixture_setattr(fixture, path,
                           SETATTR_OP(.set_acl = true, .acl = wire_bytes(acl->data, acl->len)));
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(the_standard_nodes_are_made_with_the_first_client)
{
    struct buffer ids = {0};
    begin(fixture, &ids);
    struct node_attr root = fixture_attr(fixture, "/");
    struct node_attr config = fixture_attr(fixture, "/zookeeper/config");

    assert_int_equal(root.children, 1);
    assert_int_equal(root.creates, 0);
    assert_int_equal((int32_t)root.cversion, -1);
    assert_int_equal(config.czxid, 0);
    assert_int_equal((int32_t)config.aversion, -1);
    assert_true(config.has_acl);
    assert_int_equal(fixture_attr(fixture, "/zookeeper/quota").has_acl, false);
    assert_int_equal(create_as(fixture, 1, "/zookeeper/config/x"), ERR_ACCESS);
    buffer_done(&ids);
}

TEST_F(the_standard_nodes_are_made_again_under_a_quota_of_them)
{
    struct buffer ids = {0};
    begin(fixture, &ids);
    const char *nodes[] = {"/zookeeper/quota/zookeeper",
                           "/zookeeper/quota/zookeeper/zookeeper_limits",
                           "/zookeeper/quota/zookeeper/zookeeper_stats"};

    for (size_t i = 0; i < sizeof(nodes) / sizeof(nodes[0]); i++) {
        assert_int_equal(fixture_create(fixture, nodes[i], NODE_PLAIN, ""), ERR_OK);
    }
    assert_int_equal(fixture_write(fixture, nodes[2], "count=7,bytes=00"), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/zookeeper/config", WIRE__REMOVE_WHAT__REMOVE_ANY),
                     ERR_OK);
    become_client(fixture, &ids, 78);
    assert_int_equal(fixture_attr(fixture, "/zookeeper/config").czxid, 0);
    assert_int_equal(fixture->result.changes[0].attr.czxid, 0);
    fixture_expect_data(fixture, nodes[2], "count=7,bytes=0");
    buffer_done(&ids);
}

TEST_F(a_command_that_comes_too_early_changes_nothing)
{
    struct buffer ids = {0};
    begin(fixture, &ids);
    struct node_attr attr;

    assert_int_equal(create_as(fixture, 2, "/b"), ERR_OUT_OF_ORDER);
    assert_int_equal(fixture_lookup(fixture, "/b", &attr), ERR_NO_NODE);
    assert_int_equal(create_as(fixture, 1, "/a"), ERR_OK);
    assert_int_equal(create_as(fixture, 2, "/b"), ERR_OK);
    buffer_done(&ids);
}

TEST_F(a_repeated_command_is_ignored)
{
    struct buffer ids = {0};
    begin(fixture, &ids);

    assert_int_equal(create_as(fixture, 1, "/a"), ERR_OK);
    assert_int_equal(create_as(fixture, 2, "/b"), ERR_OK);
    assert_int_equal(create_as(fixture, 2, "/b"), ERR_OK);
    assert_true(fixture->result.replayed);
    assert_int_equal(create_as(fixture, 1, "/a"), ERR_ANSWER_LOST);
    buffer_done(&ids);
}

TEST_F(numbers_begin_anew_with_each_attachment)
{
    struct buffer ids = {0};
    begin(fixture, &ids);

    assert_int_equal(create_as(fixture, 1, "/a"), ERR_OK);
    assert_int_equal(fixture_attach(fixture, fixture->session, 77, 78), ERR_OK);
    fixture->epoch = fixture->result.epoch;
    assert_int_equal(create_as(fixture, 2, "/c"), ERR_OUT_OF_ORDER);
    assert_int_equal(create_as(fixture, 1, "/b"), ERR_OK);
    buffer_done(&ids);
}

TEST_F(an_acl_binds_clients_and_follows_into_the_mode)
{
    struct buffer ids = {0};
    struct buffer acl = {0};
    begin(fixture, &ids);
    struct buffer found = {0};
    struct node_attr attr;
    struct tree_identity who = {.zookeeper = ids.data, .zookeeper_len = ids.len};
    struct tree_address at = {.path = (const uint8_t *)"/a", .path_len = 2};
    bool is_of_mode = false;

    assert_int_equal(create_as(fixture, ++fixture->sequence, "/a"), ERR_OK);
    line_of(&acl, ACL_WRITE | ACL_ADMIN, "ip", "10.0.0.0/8");
    assert_int_equal(set_acl(fixture, "/a", &acl), ERR_OK);
    assert_int_equal(fixture->result.attr.mode, 0600);
    assert_int_equal(fixture->result.attr.aversion, 1);
    assert_int_equal(tree_read(fixture->tree, &at, &who, 0, 1, &attr, &found), ERR_ACCESS);
    assert_int_equal(fixture_write(fixture, "/a", "x"), ERR_OK);
    assert_int_equal(tree_acl(fixture->tree, &at, &who, &attr, &found, &is_of_mode), ERR_OK);
    assert_int_equal(found.len, acl.len);
    assert_memory_equal(found.data, acl.data, acl.len);
    /* An ACL that grants everything to everybody is stored as no ACL. */
    buffer_clear(&acl);
    line_of(&acl, ACL_ALL, "world", "anyone");
    assert_int_equal(set_acl(fixture, "/a", &acl), ERR_OK);
    assert_false(fixture->result.attr.has_acl);
    assert_int_equal(fixture->result.attr.mode, 0644);
    buffer_done(&found);
    buffer_done(&acl);
    buffer_done(&ids);
}

/* A mount may follow any symlink that it can reach; to ZooKeeper clients a symlink is a node with data. */
TEST_F(the_acl_of_a_link_binds_its_readers)
{
    struct buffer ids = {0};
    struct buffer acl = {0};
    begin(fixture, &ids);
    struct buffer found = {0};
    struct node_attr attr;
    struct tree_identity who = {.zookeeper = ids.data, .zookeeper_len = ids.len};
    struct tree_identity mount = {.uid = 4711};
    struct tree_address at = {.path = (const uint8_t *)"/link", .path_len = 5};
    Wire__Identity client = fixture->identity;

    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    fixture_become_trusted(fixture);
    assert_int_equal(fixture_create(fixture, "/link", NODE_SYMLINK, "to"), ERR_OK);
    fixture->identity = client;
    assert_int_equal(tree_read(fixture->tree, &at, &who, 0, 9, &attr, &found), ERR_OK);
    line_of(&acl, ACL_WRITE | ACL_ADMIN, "ip", "10.0.0.0/8");
    assert_int_equal(set_acl(fixture, "/link", &acl), ERR_OK);
    assert_int_equal(tree_read(fixture->tree, &at, &who, 0, 9, &attr, &found), ERR_ACCESS);
    assert_int_equal(tree_read(fixture->tree, &at, &mount, 0, 9, &attr, &found), ERR_OK);
    buffer_done(&found);
    buffer_done(&acl);
    buffer_done(&ids);
}

TEST_F(a_change_reports_the_acl_of_a_removed_node)
{
    struct buffer ids = {0};
    struct buffer acl = {0};
    begin(fixture, &ids);
    const struct tree_change *change = NULL;

    assert_int_equal(create_as(fixture, ++fixture->sequence, "/a"), ERR_OK);
    line_of(&acl, ACL_READ, "ip", "10.1.2.3");
    assert_int_equal(set_acl(fixture, "/a", &acl), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    change = &fixture->result.changes[0];
    assert_int_equal(change->acl_len, acl.len);
    assert_memory_equal(fixture->result.acls + change->acl_at, acl.data, acl.len);
    buffer_done(&acl);
    buffer_done(&ids);
}

TEST(users_of_sasl_are_named_as_kerberos_does)
{
    static const struct {
        const char *user;
        bool is_one;
    } cases[] = {
        {"bob", true},    {"kafka/host@REALM", true}, {"kafka@REALM", true}, {"", true},
        {"a@b@c", false}, {"a/b/c@REALM", false},     {"a@b/c", false},      {"a/b/c", true},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct acl_line line = {.scheme = (const uint8_t *)"sasl",
                                .scheme_len = 4,
                                .id = (const uint8_t *)cases[i].user,
                                .id_len = (uint16_t)strlen(cases[i].user)};
        assert_int_equal(acl_is_allowed(&line), cases[i].is_one);
    }
}

TEST(networks_are_matched_bit_by_bit)
{
    static const struct {
        const char *network;
        bool is_one;
        bool has_client;
    } cases[] = {
        {"10.1.2.3", true, true},     {"10.1.2.4", true, false},     {"10.1.2.0/24", true, true},
        {"10.1.2.2/31", true, true},  {"10.1.2.4/30", true, false},  {"0.0.0.0/0", true, true},
        {"::/0", true, false},        {"10.1.2.3/33", false, false}, {"10.1.2", false, false},
        {"10.1.2.3/", false, false},  {"10.1.2.3/x", false, false},  {"", false, false},
        {"10.1.2.3/008", true, true},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        const char *network = cases[i].network;
        struct buffer ids = {0};
        struct buffer acl = {0};
        line_of(&ids, 0, "ip", "10.1.2.3");
        line_of(&acl, ACL_READ, "ip", network);
        struct tree_identity who = {.zookeeper = ids.data, .zookeeper_len = ids.len};
        struct acl_line line = {.perms = ACL_READ,
                                .scheme = (const uint8_t *)"ip",
                                .scheme_len = 2,
                                .id = (const uint8_t *)network,
                                .id_len = (uint16_t)strlen(network)};
        assert_int_equal(acl_is_allowed(&line), cases[i].is_one);
        assert_int_equal(tree_acl_grants(acl.data, acl.len, &who, ACL_READ), cases[i].has_client);
        buffer_done(&acl);
        buffer_done(&ids);
    }
}

static enum err open_session(struct tree_fixture *fixture, uint32_t number, bool in_order)
{
    uint8_t nonce[16] = {0};

    put_be32(nonce, number);
    Wire__Op *op =
        OP(SESSION_OPEN, session_open,
           WIRE(SessionOpenOp, session_open_op, .password = wire_bytes(nonce, PASSWORD_BYTES),
                .nonce = wire_bytes(nonce, sizeof(nonce)), .in_order = in_order));
    return fixture_apply_command(fixture, WIRE(Command, command, .op = op));
}

TEST_F(a_client_may_have_more_ephemerals_than_go_in_one_entry)
{
    const unsigned nodes = EPHEMERALS_PER_SESSION_MAX + 1;
    struct tree_session session;
    char path[32];

    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    fixture_open_in_order(fixture, 77);
    uint64_t client = fixture->session;
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .ephemeral = true);
    for (unsigned i = 0; i < nodes; i++) {
        (void)snprintf(path, sizeof(path), "/%u", i);
        assert_int_equal(fixture_create_with(fixture, path, create), ERR_OK);
    }
    uint64_t others = tree_node_count(fixture->tree) - nodes;
    assert_false(tree_session_ending(fixture->tree, &session));
    assert_int_equal(fixture_close(fixture, client, 1), ERR_OK);
    assert_true(fixture->result.session_closed);
    assert_int_equal(fixture->result.change_count, ENDING_NODES_OLD);

    /* For its client the session has already ended. */
    assert_false(tree_session_get(fixture->tree, client, &session));
    assert_int_equal(fixture_create_with(fixture, "/x", create), ERR_SESSION_EXPIRED);
    assert_int_equal(fixture_attach(fixture, client, 77, 1), ERR_SESSION_EXPIRED);
    fixture_reopen(fixture);
    assert_true(tree_session_ending(fixture->tree, &session));
    assert_int_equal(session.id, client);
    while (tree_session_ending(fixture->tree, &session)) {
        assert_int_equal(fixture_close(fixture, client, session.epoch), ERR_OK);
        assert_false(fixture->result.session_closed);
        assert_in_range(fixture->result.change_count, 1, ENDING_NODES_OLD);
    }
    assert_int_equal(tree_node_count(fixture->tree), others);
    assert_int_equal(fixture_close(fixture, client, 1), ERR_SESSION_EXPIRED);
}

/* A client that connects and leaves again and again leaves sessions behind until they time out. */
TEST_F(mounts_have_sessions_left_when_clients_have_used_theirs)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    for (uint32_t i = 1; i <= ZK_SESSIONS_MAX; i++) {
        assert_int_equal(open_session(fixture, i, true), ERR_OK);
    }
    assert_int_equal(open_session(fixture, ZK_SESSIONS_MAX + 1, true), ERR_LIMIT);
    assert_int_equal(open_session(fixture, ZK_SESSIONS_MAX + 2, false), ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(tree_zookeeper_sessions(fixture->tree), ZK_SESSIONS_MAX);
    assert_int_equal(open_session(fixture, ZK_SESSIONS_MAX + 3, true), ERR_LIMIT);
    /* a repeated open of an existing session */
    assert_int_equal(open_session(fixture, 1, true), ERR_OK);
    assert_int_equal(fixture_close(fixture, fixture->result.session, 1), ERR_OK);
    assert_int_equal(open_session(fixture, ZK_SESSIONS_MAX + 3, true), ERR_OK);
}

/* Such nodes would end with the mount's session instead of their own, and would not show as ephemerals. */
TEST_F(nothing_is_made_in_the_ephemeral_directory_of_a_mount)
{
    struct buffer ids = {0};

    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0777, .ephemeral = true);
    assert_int_equal(fixture_create_with(fixture, "/e", create), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/e/d", NODE_DIR, NULL), ERR_OK);
    line_of(&ids, 0, "ip", "10.1.2.3");
    become_client(fixture, &ids, 77);
    create->kind = WIRE__KIND__KIND_PLAIN;
    assert_int_equal(fixture_create_with(fixture, "/e/lock", create), ERR_EPHEMERAL_CHILDREN);
    assert_int_equal(fixture_create_with(fixture, "/e/d/lock", create), ERR_EPHEMERAL_CHILDREN);
    create->ephemeral = false;
    assert_int_equal(fixture_create_with(fixture, "/e/d/node", create), ERR_EPHEMERAL_CHILDREN);
    assert_int_equal(fixture_create_with(fixture, "/node", create), ERR_OK);
    fixture_become_trusted(fixture);
    buffer_done(&ids);
}

TEST(names_are_those_that_zookeeper_allows)
{
    static const struct {
        const char *name;
        bool is_valid;
    } cases[] = {
        {"a", true},
        {"c\xc3\xa9", true},
        {"\xee\xbf\xbf", false}, /* U+EFFF: private use */
        {"\xef\xbf\xaf", true},  /* U+FFEF */
        {"\xef\xbf\xb5", false}, /* U+FFF5 */
        {"a\x01", false},
        {"a\x7f", false},
        {"a\xc2\x85", false},        /* U+0085 */
        {"\xf0\x9f\x98\x80", false}, /* two units of UTF-16 */
        {"\xc3", false},
        {"\x80", false},
        {"\xc0\xaf", false}, /* an overlong encoding */
        {"\xff", false},
    };

    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(
            tree_zookeeper_name_is_valid((const uint8_t *)cases[i].name, strlen(cases[i].name)),
            cases[i].is_valid);
    }
}

static bool is_null(struct tree_fixture *fixture, const char *path)
{
    return fixture_attr(fixture, path).null_data;
}

TEST_F(null_is_kept_until_the_next_write)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .null_data = true);
    assert_int_equal(fixture_create_with(fixture, "/a", create), ERR_OK);
    fixture_reopen(fixture);
    assert_true(is_null(fixture, "/a"));
    assert_int_equal(fixture_rename(fixture, "/a", "/b", 0), ERR_OK);
    assert_true(is_null(fixture, "/b"));
    assert_int_equal(fixture_write(fixture, "/b", ""), ERR_OK);
    assert_false(is_null(fixture, "/b"));
    Wire__WriteOp *write = WRITE_OP(.truncate = true, .null_data = true);
    assert_int_equal(fixture_write_with(fixture, "/b", write), ERR_OK);
    assert_true(is_null(fixture, "/b"));
    write->append = wire_bytes("x", 1);
    assert_int_equal(fixture_write_with(fixture, "/b", write), ERR_MALFORMED);
    create->data = wire_bytes("x", 1);
    assert_int_equal(fixture_create_with(fixture, "/c", create), ERR_MALFORMED);
}

/* A quota writes its counts whatever a client has left there. */
TEST_F(counts_replace_null)
{
    const char *stats = "/zookeeper/quota/a/zookeeper_stats";
    struct buffer ids = {0};

    assert_int_equal(fixture_raise(fixture, FEATURE_POSIX), ERR_OK);
    line_of(&ids, 0, "ip", "10.1.2.3");
    become_client(fixture, &ids, 77);
    assert_int_equal(fixture_create(fixture, "/a", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/zookeeper/quota/a", NODE_PLAIN, ""), ERR_OK);
    assert_int_equal(fixture_create(fixture, stats, NODE_PLAIN, ""), ERR_OK);
    Wire__WriteOp *write = WRITE_OP(.truncate = true, .null_data = true);
    assert_int_equal(fixture_write_with(fixture, stats, write), ERR_OK);
    assert_int_equal(fixture_create(fixture, "/a/b", NODE_PLAIN, "12"), ERR_OK);
    buffer_done(&ids);
}

TEST_F(these_features_need_their_level)
{
    uint8_t random[PASSWORD_BYTES] = {1};

    assert_true(tree_feature_level(fixture->tree) < FEATURE_ZOOKEEPER);
    Wire__Op *op =
        OP(SESSION_OPEN, session_open,
           WIRE(SessionOpenOp, session_open_op, .password = wire_bytes(random, sizeof(random)),
                .nonce = wire_bytes(random, sizeof(random)), .in_order = true));
    assert_int_equal(fixture_apply_command(fixture, WIRE(Command, command, .op = op)),
                     ERR_MALFORMED);
    fixture->identity.trusted = false;
    fixture->identity.zookeeper = wire_bytes("\0\0\0\0\0\0\0", 7);
    assert_int_equal(fixture_create(fixture, "/a", NODE_FILE, "x"), ERR_MALFORMED);
    fixture_become_trusted(fixture);
}

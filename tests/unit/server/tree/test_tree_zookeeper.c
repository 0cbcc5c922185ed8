/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree gives ZooKeeper clients sessions with ordered commands, ACLs, their rules for names, and the nodes that
 * they expect.
 */
#include "tests/lib/tree_steps.h"

#define CLIENT_IDS             \
    BYTES("\0\0\0\0\2ip\0\x08" \
          "10.1.2.3")
/* This ACL lets the client's network write and change the ACL, but not read. */
#define NO_READ_ACL              \
    BYTES("\0\0\0\x12\2ip\0\x0a" \
          "10.0.0.0/8")

#define create_as(sequence, path) \
    apply_as(sequence, REQUEST_CREATE(AT(path), .kind = WIRE__KIND__KIND_PLAIN, .mode = 0644))

/* Opens a session of a ZooKeeper client, and uses it from now on. */
static void connect_client(void)
{
    fixture_open_in_order(tested, 77);
    become_client_with(CLIENT_IDS);
}

TREE_FIXTURE(connect_client);

TEST_F(the_standard_nodes_are_made_with_the_first_client)
{
    expect_attr("/", .children == 1, .creates == 0, .cversion == (uint32_t)-1);
    expect_attr("/zookeeper/config", .czxid == 0, .aversion == (uint32_t)-1, .has_acl);
    expect_attr("/zookeeper/quota", .has_acl == false);
    assert_err(create_as(1, "/zookeeper/config/x"), ERR_ACCESS);
}

TEST_F(the_standard_nodes_are_made_again_under_a_quota_on_them)
{
    const char *stats = "/zookeeper/quota/zookeeper/zookeeper_stats";

    make_plain("/zookeeper/quota/zookeeper", "");
    make_plain("/zookeeper/quota/zookeeper/zookeeper_limits", "");
    make_plain(stats, "");
    assert_ok(write_text(stats, "count=7,bytes=00"));
    assert_ok(remove_node("/zookeeper/config"));

    fixture_open_in_order(tested, 78);
    expect_attr("/zookeeper/config", .czxid == 0);
    assert_int_equal(RESULT.changes[0].attr.czxid, 0);
    expect_data(stats, "count=7,bytes=0");
}

TEST_F(a_command_that_comes_too_early_changes_nothing)
{
    assert_err(create_as(2, "/b"), ERR_OUT_OF_ORDER);
    expect_missing("/b");
    assert_ok(create_as(1, "/a"));
    assert_ok(create_as(2, "/b"));
}

TEST_F(only_the_answer_to_the_last_command_is_saved)
{
    assert_ok(create_as(1, "/a"));
    assert_ok(create_as(2, "/b"));
    assert_ok(create_as(2, "/b"));
    assert_true(RESULT.replayed);
    assert_err(create_as(1, "/a"), ERR_ANSWER_LOST);
}

TEST_F(sequence_numbers_start_again_with_each_attach)
{
    assert_ok(create_as(1, "/a"));
    assert_ok(fixture_attach(tested, tested->session, 77, 78));
    tested->epoch = RESULT.epoch;
    assert_err(create_as(2, "/c"), ERR_OUT_OF_ORDER);
    assert_ok(create_as(1, "/b"));
}

TEST_F(an_acl_restricts_clients_and_shows_in_the_mode)
{
    struct buffer *acl = &last_read.data;
    bool is_of_mode = false;

    make_plain("/a", NULL);
    assert_ok(set_zk_acl("/a", NO_READ_ACL));
    expect_result(.attr.mode == 0600, .attr.aversion == 1);
    assert_err(read_node("/a"), ERR_ACCESS);
    assert_ok(write_text("/a", "x"));
    assert_ok(tree_acl(TREE, ADDRESS(BY_PATH("/a")), current_reader(), &last_read.attr, acl,
                       &is_of_mode));
    assert_int_equal(acl->len, NO_READ_ACL.len);
    assert_memory_equal(acl->data, NO_READ_ACL.data, acl->len);

    /* An ACL that grants everything to everybody is stored as no ACL. */
    assert_ok(set_zk_acl("/a", OPEN_ACL));
    expect_result(.attr.has_acl == false, .attr.mode == 0644);
}

/* A mount may follow any symlink that it can reach, so the ACL does not restrict mounts. ZooKeeper clients see a
 * symlink as an ordinary node with data, so the ACL does restrict them. */
TEST_AT_LEVEL(the_acl_of_a_symlink_restricts_clients_only, FEATURE_ZOOKEEPER)
{
    become_trusted();
    make_node("/link", NODE_SYMLINK, "to");
    become_client_with(CLIENT_IDS);
    assert_ok(read_node("/link"));
    assert_ok(set_zk_acl("/link", NO_READ_ACL));
    assert_err(read_node("/link"), ERR_ACCESS);
    become_user(4711);
    assert_ok(read_node("/link"));
}

TEST_F(a_change_reports_the_acl_of_a_removed_node)
{
    make_plain("/a", NULL);
    assert_ok(set_zk_acl("/a", NO_READ_ACL));
    assert_ok(remove_node("/a"));
    expect_result(.change_count == 1, .changes[0].acl_len == NO_READ_ACL.len);
    assert_memory_equal(RESULT.acls + RESULT.changes[0].acl_at, NO_READ_ACL.data, NO_READ_ACL.len);
}

static struct acl_line line_of(const char *scheme, const char *id)
{
    return (struct acl_line){ACL_READ, (const uint8_t *)scheme, (const uint8_t *)id,
                             (uint8_t)strlen(scheme), (uint16_t)strlen(id)};
}

static bool is_valid_id(const char *scheme, const char *id)
{
    struct acl_line line = line_of(scheme, id);

    return acl_is_allowed(&line);
}

TEST(sasl_users_are_named_as_in_kerberos)
{
    assert_true(is_valid_id("sasl", "bob"));
    assert_true(is_valid_id("sasl", "kafka/host@REALM"));
    assert_true(is_valid_id("sasl", "kafka@REALM"));
    assert_true(is_valid_id("sasl", ""));
    assert_true(is_valid_id("sasl", "a/b/c"));
    assert_false(is_valid_id("sasl", "a@b@c"));
    assert_false(is_valid_id("sasl", "a/b/c@REALM"));
    assert_false(is_valid_id("sasl", "a@b/c"));
}

TEST_F(networks_are_matched_bit_by_bit)
{
    static const struct {
        const char *network;
        bool is_valid;
        bool has_client;
    } cases[] = {
        {"10.1.2.3", true, true},     {"10.1.2.4", true, false},     {"10.1.2.0/24", true, true},
        {"10.1.2.2/31", true, true},  {"10.1.2.4/30", true, false},  {"0.0.0.0/0", true, true},
        {"::/0", true, false},        {"10.1.2.3/33", false, false}, {"10.1.2", false, false},
        {"10.1.2.3/", false, false},  {"10.1.2.3/x", false, false},  {"", false, false},
        {"10.1.2.3/008", true, true},
    };

    for (size_t i = 0; i < COUNT(cases); i++) {
        struct acl_line line = line_of("ip", cases[i].network);
        struct buffer acl = {0};
        assert_ok(acl_append(&acl, &line));
        if (acl_is_allowed(&line) != cases[i].is_valid ||
            tree_acl_grants(acl.data, acl.len, current_reader(), ACL_READ) != cases[i].has_client) {
            fail_msg("network \"%s\"", cases[i].network);
        }
        buffer_done(&acl);
    }
}

TEST_AT_LEVEL(a_client_may_have_more_ephemeral_nodes_than_one_entry_removes, FEATURE_ZOOKEEPER)
{
    uint64_t client = tested->session;
    uint64_t others = tree_node_count(TREE);
    struct tree_session session;

    become_trusted();
    for (size_t i = 0; i < EPHEMERALS_PER_SESSION_MAX + 1; i++) {
        make_with(formatted("/%zu", i), NODE_PLAIN, .ephemeral = true);
    }
    assert_false(tree_session_ending(TREE, &session));
    assert_ok(close_session(client));
    expect_result(.session_closed, .change_count == ENDING_NODES_OLD);

    /* For its client the session has already ended. */
    assert_false(tree_session_get(TREE, client, &session));
    assert_err(create_with("/x", NODE_PLAIN, .ephemeral = true), ERR_SESSION_EXPIRED);
    assert_err(fixture_attach(tested, client, 77, 1), ERR_SESSION_EXPIRED);

    reopen();
    while (tree_session_ending(TREE, &session)) {
        assert_int_equal(session.id, client);
        assert_ok(fixture_close(tested, client, session.epoch));
        expect_result(.session_closed == false, .change_count >= 1,
                      .change_count <= ENDING_NODES_OLD);
    }
    expect_node_count(others);
    assert_err(close_session(client), ERR_SESSION_EXPIRED);
}

/* ZooKeeper clients can reach the limit easily: a client that reconnects in a loop leaves each old session open until
 * it times out. */
TEST_AT_LEVEL(mounts_can_open_sessions_when_clients_have_reached_their_limit, FEATURE_ZOOKEEPER)
{
    const uint32_t limit = 49152; /* Released replicas have it, so it must not change. */

    start_tree(FEATURE_ZOOKEEPER);
    for (uint32_t i = 1; i <= limit; i++) {
        assert_ok(open_numbered_session(i, /* in_order */ true));
    }
    assert_err(open_numbered_session(limit + 1, true), ERR_LIMIT);
    assert_ok(open_numbered_session(limit + 2, false));
    reopen();
    assert_int_equal(tree_zookeeper_sessions(TREE), limit);
    assert_err(open_numbered_session(limit + 3, true), ERR_LIMIT);

    assert_ok(open_numbered_session(1, true)); /* This repeats the open of an existing session. */
    assert_ok(close_session(RESULT.session));
    assert_ok(open_numbered_session(limit + 3, true));

    assert_err(open_numbered_session(limit + 4, true), ERR_LIMIT);
    raise_level(FEATURE_FLEETS);
    assert_ok(open_numbered_session(limit + 4, true));
}

/* Such nodes would end with the mount's session instead of their own, and would not show as ephemerals. */
TEST_AT_LEVEL(a_client_makes_nothing_in_the_ephemeral_directory_of_a_mount, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_ZOOKEEPER);
    make_with("/e", NODE_DIR, .mode = 0777, .ephemeral = true);
    make_dir("/e/d");
    connect_client();
    assert_err(create_with("/e/lock", NODE_PLAIN, .ephemeral = true), ERR_EPHEMERAL_CHILDREN);
    assert_err(create_with("/e/d/lock", NODE_PLAIN, .ephemeral = true), ERR_EPHEMERAL_CHILDREN);
    assert_err(create_with("/e/d/node", NODE_PLAIN), ERR_EPHEMERAL_CHILDREN);
    make_plain("/node", NULL);
}

static bool is_valid_name(const char *name)
{
    return tree_zookeeper_name_is_valid((const uint8_t *)name, strlen(name));
}

TEST(valid_names_are_those_that_zookeeper_allows)
{
    assert_true(is_valid_name("a"));
    assert_true(is_valid_name("c\xc3\xa9"));
    assert_true(is_valid_name("\xef\xbf\xaf"));  /* U+FFEF */
    assert_false(is_valid_name("\xee\xbf\xbf")); /* U+EFFF: private use */
    assert_false(is_valid_name("\xef\xbf\xb5")); /* U+FFF5 */
    assert_false(is_valid_name("a\x01"));
    assert_false(is_valid_name("a\x7f"));
    assert_false(is_valid_name("a\xc2\x85"));        /* U+0085 */
    assert_false(is_valid_name("\xf0\x9f\x98\x80")); /* two units of UTF-16 */
    assert_false(is_valid_name("\xc3"));
    assert_false(is_valid_name("\x80"));
    assert_false(is_valid_name("\xc0\xaf")); /* an overlong encoding */
    assert_false(is_valid_name("\xff"));
}

TEST_F(null_data_is_kept_until_the_next_write)
{
    start_tree(FEATURE_POSIX);
    make_with("/a", NODE_PLAIN, .null_data = true);
    reopen();
    expect_attr("/a", .null_data);
    assert_ok(rename_node("/a", "/b"));
    expect_attr("/b", .null_data);
    assert_ok(write_text("/b", ""));
    expect_attr("/b", .null_data == false);
    assert_ok(write_with("/b", .truncate = true, .null_data = true));
    expect_attr("/b", .null_data);

    assert_err(write_with("/b", .truncate = true, .null_data = true, .append = wire_text("x")),
               ERR_MALFORMED);
    assert_err(create_with("/c", NODE_PLAIN, .null_data = true, .data = wire_text("x")),
               ERR_MALFORMED);
}

TEST_F(the_counts_of_a_quota_replace_null_data)
{
    const char *stats = "/zookeeper/quota/a/zookeeper_stats";

    make_plain("/a", "");
    make_plain("/zookeeper/quota/a", "");
    make_plain(stats, "");
    assert_ok(write_with(stats, .truncate = true, .null_data = true));
    make_plain("/a/b", "12");
}

TEST_AT_LEVEL(ordered_sessions_and_the_ids_of_clients_need_their_level, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_BASE);
    assert_err(open_numbered_session(1, /* in_order */ true), ERR_MALFORMED);
    become_client_with(BYTES("\0\0\0\0\0\0\0"));
    assert_err(create_node("/a", NODE_FILE, "x"), ERR_MALFORMED);
}

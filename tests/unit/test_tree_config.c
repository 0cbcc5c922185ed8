/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: /zookeeper/config, which a leader writes.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define PATH  "/zookeeper/config"
#define ONE   "server.1=h:1:0:participant;h:2\n"
#define OTHER "server.2=h:1:0:participant\n"
#define EPOCH ((uint64_t)1 << 32)

/* Writes the members as the leader does. */
static enum err configure(struct tree_fixture *fixture, const char *members)
{
    Wire__Command *command =
        WIRE(Command, command,
             .op = OP(CONFIG, config,
                      WIRE(ConfigOp, config_op, .members = wire_bytes(members, strlen(members)))));
    return fixture_apply_command(fixture, command);
}

/* The first session of a ZooKeeper client makes the node; the earlier session stays in use. */
static void make_node(struct tree_fixture *fixture)
{
    struct tree_fixture before = *fixture;

    fixture_open_in_order(fixture, 200);
    fixture->session = before.session;
    fixture->epoch = before.epoch;
    fixture->sequence = before.sequence;
}

/* Checks that every reader gets these members and this version. */
static void expect_config(struct tree_fixture *fixture, const char *members, uint64_t version)
{
    struct buffer text = {0};
    struct buffer wanted = {0};
    uint64_t told = 0;

    assert_int_equal(buffer_printf(&wanted, "%sversion=%lx", members, (unsigned long)version),
                     ERR_OK);
    assert_int_not_equal(tree_config_text(fixture->tree, &text), 0);
    assert_string_equal((const char *)text.data, (const char *)wanted.data);
    assert_true(tree_config_get(fixture->tree, &told, &text));
    assert_int_equal(told, version);
    fixture_expect_data(fixture, PATH, (const char *)wanted.data);
    buffer_done(&text);
    buffer_done(&wanted);
}

FIXTURE(struct tree_fixture, fixture_setup_zookeeper, fixture_teardown);

TEST_F(the_node_is_empty_until_a_leader_writes_it)
{
    struct buffer text = {0};
    uint64_t version = 7;

    make_node(fixture);
    assert_int_equal(fixture_attr(fixture, PATH).data_bytes, 0);
    assert_int_equal(fixture_attr(fixture, PATH).mzxid, 0);
    assert_false(tree_config_get(fixture->tree, &version, &text));
    assert_int_equal(version, 0);
    assert_int_equal(tree_config_text(fixture->tree, &text), 0);
    assert_int_equal(text.len, 0);
    buffer_done(&text);
}

TEST_F(a_node_that_comes_later_has_the_members)
{
    struct node_attr attr;
    uint64_t entry = 0;

    assert_int_equal(configure(fixture, ONE), ERR_OK);
    entry = tree_applied_index(fixture->tree);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_lookup(fixture, PATH, &attr), ERR_NO_NODE);
    make_node(fixture);
    expect_config(fixture, ONE, entry);
    attr = fixture_attr(fixture, PATH);
    assert_int_equal(attr.mzxid, entry); /* as if the node had existed at that entry */
    assert_int_equal(attr.czxid, 0);
    fixture_reopen(fixture);
    expect_config(fixture, ONE, entry);
}

TEST_F(a_change_of_members_is_a_change_of_the_node)
{
    struct node_attr before;
    struct node_attr after;

    assert_int_equal(configure(fixture, ONE), ERR_OK);
    make_node(fixture);
    before = fixture_attr(fixture, PATH);
    assert_int_equal(configure(fixture, ONE OTHER), ERR_OK);
    assert_int_equal(fixture->result.change_count, 1);
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_DATA);
    assert_int_equal(fixture->result.changes[0].ino, before.ino);
    after = fixture_attr(fixture, PATH);
    assert_int_equal(after.version, before.version + 1);
    assert_int_equal(after.mzxid, tree_applied_index(fixture->tree));
    assert_int_not_equal(after.data_bytes, before.data_bytes);
    expect_config(fixture, ONE OTHER, after.mzxid);
}

TEST_F(the_same_members_again_change_nothing)
{
    uint64_t entry = 0;

    make_node(fixture);
    assert_int_equal(configure(fixture, ONE), ERR_OK);
    entry = tree_applied_index(fixture->tree);
    assert_int_equal(configure(fixture, ONE), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    expect_config(fixture, ONE, entry);
}

TEST_F(a_version_is_a_zxid_as_it_is_shown)
{
    uint64_t entry = 0;

    make_node(fixture);
    assert_int_equal(configure(fixture, ONE), ERR_OK);
    entry = tree_applied_index(fixture->tree);
    assert_int_equal(fixture_apply(fixture, REQUEST_ZXID(EPOCH)->op), ERR_OK);
    expect_config(fixture, ONE, entry); /* the version already reported does not change */
    assert_int_equal(configure(fixture, OTHER), ERR_OK);
    expect_config(fixture, OTHER, 2 * EPOCH + 1);
}

TEST_F(a_node_that_a_mount_has_removed_or_replaced_is_left_alone)
{
    make_node(fixture);
    assert_int_equal(fixture_remove(fixture, PATH, WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(configure(fixture, ONE), ERR_OK);
    assert_int_equal(fixture->result.change_count, 0);
    assert_int_equal(fixture_create(fixture, PATH, NODE_SYMLINK, "/x"), ERR_OK);
    assert_int_equal(configure(fixture, OTHER), ERR_OK);
    assert_int_equal(fixture_attr(fixture, PATH).data_bytes, 2);
}

TEST_F(no_quota_blocks_an_update_of_the_node)
{
    make_node(fixture);
    Wire__QuotaOp *quota = QUOTA_OP(.set_bytes = true, .bytes_max = 1);
    assert_int_equal(fixture_quota(fixture, "/zookeeper", quota), ERR_OK);
    assert_int_equal(configure(fixture, ONE), ERR_OK);
    expect_config(fixture, ONE, tree_applied_index(fixture->tree));
}

TEST_F(only_the_ensemble_itself_may_set_the_members)
{
    struct buffer long_text = {0};

    Wire__Op *op =
        OP(CONFIG, config, WIRE(ConfigOp, config_op, .members = wire_bytes(ONE, strlen(ONE))));
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    assert_int_equal(configure(fixture, ""), ERR_MALFORMED);
    for (size_t i = 0; i < CONFIG_BYTES_MAX + 1u; i++) {
        assert_int_equal(buffer_append_u8(&long_text, 'x'), ERR_OK);
    }
    assert_int_equal(buffer_append_u8(&long_text, '\0'), ERR_OK);
    assert_int_equal(configure(fixture, (const char *)long_text.data), ERR_MALFORMED);
    buffer_done(&long_text);
}

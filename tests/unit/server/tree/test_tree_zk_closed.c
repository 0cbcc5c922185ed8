/* SPDX-License-Identifier: Apache-2.0
 *
 * A mode that is closed to others restricts ZooKeeper clients on every node, and the effective ACL says what remains.
 */
#include "tests/lib/tree_steps.h"

#define APP          "\4sasl\0\3app"
#define OTHER        "\4sasl\0\5other"
#define APP_ACL      BYTES("\0\0\0\x1f" APP)
#define READABLE_ACL BYTES("\0\0\0\x1f" APP "\0\0\0\1" ANYONE)

TREE_FIXTURE(NULL);

static void become_app(void)
{
    become_client_with(BYTES("\0\0\0\0" APP));
}

static void client_makes(const char *path, ProtobufCBinaryData acl)
{
    become_app();
    make_with(path, NODE_PLAIN, .mode = PLAIN_MODE, .acl = acl);
    become_trusted();
}

/* Reads twice, because the second read can take the path from the cache. */
static enum err read_as(ProtobufCBinaryData ids, const char *path)
{
    struct buffer data = {0};
    struct node_attr attr;

    become_client_with(ids);
    enum err err = tree_read(TREE, ADDRESS(BY_PATH(path)), current_reader(), 0, 1, &attr, &data);
    assert_err(tree_read(TREE, ADDRESS(BY_PATH(path)), current_reader(), 0, 1, &attr, &data), err);
    buffer_done(&data);
    become_trusted();
    return err;
}

#define stranger_reads(path) read_as(BYTES("\0\0\0\0" ANYONE), path)
#define app_reads(path)      read_as(BYTES("\0\0\0\0" APP), path)

static void expect_acl_for(const struct tree_identity *who, const char *path, const char *wanted)
{
    struct buffer acl = {0};
    struct buffer text = {0};
    struct node_attr attr;

    assert_ok(tree_effective_acl(TREE, ADDRESS(BY_PATH(path)), who, &attr, &acl));
    acl_print(acl.data, acl.len, &text);
    buffer_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, wanted);
    buffer_done(&acl);
    buffer_done(&text);
}

#define expect_acl(path, wanted) \
    expect_acl_for(&(struct tree_identity){.trusted = true}, path, wanted)

TEST_AT_LEVEL(chmod_closes_the_stored_nodes_of_clients_from_its_level_on, FEATURE_CLOSED_NODES - 1)
{
    client_makes("/file", NO_ACL);
    client_makes("/dir", NO_ACL);
    client_makes("/dir/sub", NO_ACL);
    client_makes("/dir/sub/file", NO_ACL);
    change_mode("/file", 0640);
    change_mode("/dir", 0750);
    assert_ok(stranger_reads("/file"));
    assert_ok(stranger_reads("/dir/sub/file"));

    raise_level(FEATURE_CLOSED_NODES);
    assert_err(stranger_reads("/dir/sub/file"), ERR_ACCESS);
    assert_err(stranger_reads("/file"), ERR_ACCESS);
    become_client();
    assert_err(write_text("/file", "x"), ERR_ACCESS);
    assert_err(set_zk_acl("/file", OPEN_ACL), ERR_ACCESS);
    expect_acl("/file", "world:anyone:");
    expect_acl("/dir/sub/file", "world:anyone:");
    change_mode("/dir", 0751);
    assert_ok(stranger_reads("/dir/sub/file"));
    expect_acl("/dir/sub/file", "world:anyone:cdrwa");
}

TEST_F(a_closed_mode_leaves_the_named_lines_of_an_acl)
{
    client_makes("/d", READABLE_ACL);
    client_makes("/d/sub", NO_ACL);
    client_makes("/d/sub/f", NO_ACL);
    assert_ok(stranger_reads("/d/sub/f"));
    change_mode("/d", 0700);
    assert_ok(app_reads("/d/sub/f"));
    assert_err(stranger_reads("/d/sub/f"), ERR_ACCESS);
    assert_err(stranger_reads("/d"), ERR_ACCESS);
    expect_acl("/d", "sasl:app:cdrwa");
    expect_acl("/d/sub/f", "sasl:app:cdrwa");
}

TEST_F(a_client_that_sets_the_acl_that_it_sees_leaves_a_closed_directory_closed)
{
    client_makes("/d", READABLE_ACL);
    client_makes("/d/f", NO_ACL);
    change_mode("/d", 0700);
    expect_acl("/d", "sasl:app:cdrwa");
    become_app();
    assert_ok(set_zk_acl("/d", APP_ACL));
    assert_err(stranger_reads("/d/f"), ERR_ACCESS);
    expect_attr("/d", .aversion == 2); /* chmod counts too */

    become_app();
    assert_ok(set_zk_acl("/d", READABLE_ACL));
    assert_ok(stranger_reads("/d/f"));
}

TEST_F(root_opens_nothing_either_by_setting_the_acl_that_it_sees)
{
    client_makes("/d", NO_ACL);
    client_makes("/d/f", NO_ACL);
    change_mode("/d", 0700);
    expect_acl("/d", "world:anyone:");
    assert_ok(set_zk_acl("/d", BYTES("\0\0\0\0" ANYONE)));
    assert_err(stranger_reads("/d/f"), ERR_ACCESS);
}

TEST_AT_LEVEL(the_acl_of_a_directory_closes_only_the_native_nodes_below_it,
              FEATURE_CLOSED_NODES - 1)
{
    raise_level(FEATURE_CLOSED_NODES);
    client_makes("/d", BYTES("\0\0\0\x1f" APP "\0\0\0\4" ANYONE));
    client_makes("/d/sub", NO_ACL);
    client_makes("/d/sub/own", NO_ACL);
    make_with("/d/sub/native", NODE_FILE, .mode = 0644);
    assert_ok(app_reads("/d/sub/native"));
    assert_ok(stranger_reads("/d/sub/own"));
    assert_err(stranger_reads("/d/sub/native"), ERR_ACCESS);
    assert_ok(app_reads("/d/sub/native"));
    expect_acl("/d", "sasl:app:cdrwa,world:anyone:c");
    expect_acl("/d/sub/own", "world:anyone:cdrwa");
    expect_acl("/d/sub/native", "sasl:app:r");

    assert_ok(stranger_reads("/d/sub/own"));
    assert_ok(set_zk_acl("/d", OPEN_ACL));
    assert_ok(stranger_reads("/d/sub/native"));
}

TEST_F(the_effective_acl_names_only_those_who_pass_every_directory)
{
    client_makes("/d", APP_ACL);
    client_makes("/d/sub", BYTES("\0\0\0\1" OTHER "\0\0\0\x1f" APP));
    make_with("/d/sub/f", NODE_FILE, .mode = 0644);
    expect_acl("/d/sub/f", "sasl:app:cdrwa");
    assert_err(read_as(BYTES("\0\0\0\0" OTHER), "/d/sub/f"), ERR_ACCESS);
}

TEST_F(the_effective_acl_shows_no_id_of_an_ancestor_that_the_caller_may_not_learn)
{
    client_makes("/d", BYTES("\0\0\0\1" OTHER "\0\0\0\x1f" APP));
    client_makes("/d/sub", NO_ACL);
    make_with("/d/sub/f", NODE_FILE, .mode = 0644);
    become_app();
    expect_acl_for(current_reader(), "/d/sub/f", "sasl:other:r,sasl:app:r");
    become_client_with(BYTES("\0\0\0\0" OTHER));
    expect_acl_for(current_reader(), "/d/sub/f", "sasl:other:r");
    expect_acl_for(&(struct tree_identity){.trusted = true, .key = 1}, "/d/sub/f", "world:anyone:");
}

TEST_AT_LEVEL(a_native_node_inherits_a_restrictive_acl_from_its_level_on, FEATURE_CLOSED_NODES - 1)
{
    client_makes("/d", READABLE_ACL);
    make_with("/d/old", NODE_FILE, .mode = 0600);
    expect_attr("/d/old", .has_acl == false);

    raise_level(FEATURE_CLOSED_NODES);
    make_with("/d/sub", NODE_DIR, .mode = 0755);
    make_with("/d/sub/public", NODE_FILE, .mode = 0644);
    make_with("/d/sub/private", NODE_FILE, .mode = 0600);
    expect_acl("/d/sub/public", "sasl:app:cdrwa,world:anyone:r");
    expect_acl("/d/sub/private", "sasl:app:cdrwa");
    expect_attr("/d/sub/private", .mode == 0600);
    assert_err(stranger_reads("/d/sub/private"), ERR_ACCESS);
    become_app();
    assert_ok(write_text("/d/sub/private", "x"));
}

TEST_F(inheriting_gives_strangers_nothing)
{
    client_makes("/d", BYTES("\0\0\0\x1f" APP "\0\0\0\3" ANYONE));
    make_with("/d/f", NODE_FILE, .mode = 0644);
    expect_acl("/d/f", "sasl:app:cdrwa,world:anyone:r");

    become_app();
    assert_ok(set_zk_acl("/", READABLE_ACL));
    become_trusted();
    make_with("/f", NODE_FILE, .mode = 0600);
    assert_err(app_reads("/f"), ERR_ACCESS);
}

/* `quorumctl create --plain --mode 600` with a zk_default_acl. */
TEST_F(the_acl_of_a_new_node_does_not_open_its_mode)
{
    make_with("/p", NODE_PLAIN, .mode = 0600, .acl = READABLE_ACL);
    expect_attr("/p", .mode == 0600);
    assert_err(stranger_reads("/p"), ERR_ACCESS);
}

TEST_F(a_closed_root_admits_the_clients_that_a_mount_has_named)
{
    client_makes("/p", NO_ACL);
    change_mode("/", 0700);
    assert_err(app_reads("/p"), ERR_ACCESS);
    assert_ok(set_zk_acl("/", READABLE_ACL));
    assert_ok(app_reads("/p"));
    assert_err(stranger_reads("/p"), ERR_ACCESS);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Modes restrict ZooKeeper clients, except on nodes that such a client has made and on files that replace these nodes.
 * tests/clients/modes.py compares all modes with a mount.
 */
#include "tests/lib/tree_steps.h"

#define ADMIN_ACL BYTES("\0\0\0\x10" ANYONE) /* allows only a change of the ACL */
#define READ_ACL  BYTES("\0\0\0\1" ANYONE)
#define MINUTE_NS (INT64_C(60) * 1000000000)

TREE_FIXTURE(NULL);

/* ---- modes ---- */

/* An upgrade changes the rules for existing nodes, in one entry that all replicas apply. */
TEST_AT_LEVEL(modes_restrict_clients_from_their_level_on, FEATURE_ZOOKEEPER)
{
    make_with("/d", NODE_DIR, .mode = 0700);
    make_with("/d/f", NODE_FILE, .mode = 0666);
    become_client();
    make_with("/p", NODE_PLAIN, .mode = 0600);
    assert_ok(write_text("/d/f", "x"));

    raise_level(FEATURE_GUARDS);
    assert_err(write_text("/d/f", "y"), ERR_ACCESS);
    assert_ok(write_text("/p", "y"));
    tested->identity.free_of_modes = true;
    assert_ok(write_text("/d/f", "y"));
    become_client_with(BYTES("\0\0\0\0\5super\0\0"));
    assert_ok(write_text("/d/f", "z"));
}

TEST_AT_LEVEL(an_exemption_from_modes_needs_its_level, FEATURE_ZOOKEEPER)
{
    become_client();
    tested->identity.free_of_modes = true;
    assert_err(create_node("/p", NODE_PLAIN, NULL), ERR_MALFORMED);
    raise_level(FEATURE_GUARDS);
    make_plain("/p", NULL);
}

/* Below FEATURE_GUARDS an open ACL is stored as no ACL, so that the rows equal those of older replicas. */
TEST_AT_LEVEL(an_open_acl_differs_from_none_where_a_mode_applies, FEATURE_ZOOKEEPER)
{
    make_with("/f", NODE_FILE, .mode = 0600);
    assert_ok(set_zk_acl("/f", OPEN_ACL));
    assert_false(RESULT.attr.has_acl);
    raise_level(FEATURE_GUARDS);
    assert_ok(set_zk_acl("/f", OPEN_ACL));
    expect_result(.attr.has_acl, .attr.mode == 0600);

    become_client();
    assert_ok(write_text("/f", "x"));
    make_plain("/p", NULL);
    assert_ok(set_zk_acl("/p", OPEN_ACL));
    assert_false(RESULT.attr.has_acl);

    become_trusted();
    assert_ok(set_zk_acl("/f", NO_ACL));
    assert_false(RESULT.attr.has_acl);
    become_client();
    assert_err(write_text("/f", "y"), ERR_ACCESS);
}

/* `quorumctl create --plain` makes such nodes. An import does not, because it gives each node an ACL. */
TEST_AT_LEVEL(a_plain_node_without_an_acl_is_guarded_by_the_mode_that_it_was_made_with,
              FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_GUARDS);
    make_with("/own", NODE_PLAIN, .mode = 0600);
    assert_int_equal(RESULT.attr.mode, 0600);
    make_with("/imported", NODE_PLAIN, .mode = 0600, .acl = OPEN_ACL);
    assert_ok(set_zk_acl("/own", READ_ACL));
    assert_ok(set_zk_acl("/own", NO_ACL));
    reopen();

    become_client();
    assert_err(write_text("/own", "x"), ERR_ACCESS);
    assert_err(create_node("/own/x", NODE_PLAIN, NULL), ERR_ACCESS);
    make_plain("/imported/x", NULL);
}

/* On a directory that a ZooKeeper client has made, read permission implies search permission. This holds for a direct
 * connection as well as for a mount. */
TEST_F(users_enter_the_directories_of_clients_that_they_may_read)
{
    become_client();
    make_plain("/p", NULL);
    make_plain("/p/x", NULL);
    become_user(4711);
    assert_ok(lookup("/p/x"));

    become_client();
    assert_ok(set_zk_acl("/p", ADMIN_ACL));
    become_user(4711);
    assert_err(lookup("/p/x"), ERR_ACCESS);
}

TEST_F(the_tree_reports_the_node_whose_mode_refused_a_client)
{
    uint64_t refused_by = 0;

    make_dir("/d");
    become_client();
    assert_err(create_node("/d/p", NODE_PLAIN, NULL), ERR_ACCESS);
    assert_true(tree_refused_by_mode(TREE, &refused_by));
    assert_int_equal(refused_by, attr_of("/d").ino);

    become_trusted();
    assert_ok(set_zk_acl("/d", READ_ACL));
    become_client();
    assert_err(create_node("/d/p", NODE_PLAIN, NULL), ERR_ACCESS);
    assert_false(tree_refused_by_mode(TREE, &refused_by));
}

/* As in ZooKeeper, a client can restrict the root with an ACL. But it cannot use that ACL to gain permissions that the
 * root's mode denies. */
TEST_AT_LEVEL(an_acl_that_a_client_sets_on_the_root_does_not_override_the_mode, FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_ROOT_ACL - 1);
    make_file("/f", NULL);
    become_client();
    assert_err(set_zk_acl("/", OPEN_ACL), ERR_ACCESS);
    raise_level(FEATURE_ROOT_ACL);
    assert_err(set_zk_acl("/f", OPEN_ACL), ERR_ACCESS);
    assert_ok(set_zk_acl("/", OPEN_ACL));
    reopen();
    assert_err(remove_node("/f"), ERR_ACCESS);
    make_plain("/p", NULL);

    assert_ok(set_zk_acl("/", READ_ACL));
    assert_err(create_node("/q", NODE_PLAIN, NULL), ERR_ACCESS);
    assert_err(set_zk_acl("/", OPEN_ACL), ERR_ACCESS);
    assert_ok(write_text("/p", "x"));

    /* An ACL that a mount has set does override the mode, also after a client changes it. */
    become_trusted();
    assert_ok(set_zk_acl("/", OPEN_ACL));
    become_client();
    assert_ok(set_zk_acl("/", OPEN_ACL));
    assert_ok(remove_node("/f"));
}

/* ---- files that replace the node of a client ---- */

/* A ZooKeeper client creates /p with this ACL, and a mount creates /new. */
static void make_nodes(uint32_t level, ProtobufCBinaryData acl)
{
    raise_level(level);
    become_client();
    make_with("/p", NODE_PLAIN, .mode = 0644, .data = wire_text("old"), .acl = acl);
    become_trusted();
    make_file("/new", "new");
}

static enum err write_as_client(const char *path)
{
    become_client();
    enum err err = write_text(path, "x");
    become_trusted();
    return err;
}

TEST_AT_LEVEL(a_file_that_replaces_the_node_of_a_client_is_open_to_clients, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, NO_ACL);
    uint32_t version = attr_of("/p").version;
    assert_err(write_as_client("/new"), ERR_ACCESS);

    assert_ok(rename_node("/new", "/p"));
    expect_data("/p", "new");
    expect_attr("/p", .version > version);
    assert_ok(write_as_client("/p"));
    become_client();
    make_plain("/p/child", "");
}

TEST_AT_LEVEL(an_inherited_acl_opens_the_file_to_no_user_of_a_mount, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, ADMIN_ACL);
    expect_attr("/p", .mode == 0600);
    assert_ok(rename_node("/new", "/p"));
    expect_attr("/p", .has_acl, .mode == 0600);
    assert_err(write_as_client("/p"), ERR_ACCESS);
}

TEST_AT_LEVEL(a_file_inherits_the_acl_of_a_replaced_file_and_keeps_its_own_mode, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, NO_ACL);
    make_with("/f", NODE_FILE, .mode = 0644, .data = wire_text("old"), .acl = READ_ACL);
    assert_ok(rename_node("/new", "/f"));
    expect_attr("/f", .has_acl, .mode == 0644, .kind == NODE_FILE);
}

TEST_AT_LEVEL(a_replaced_file_without_an_acl_passes_nothing_on, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, NO_ACL);
    make_file("/f", "old");
    assert_ok(rename_node("/new", "/f"));
    assert_err(write_as_client("/f"), ERR_ACCESS);
    /* A client's node stays open to clients, whatever it replaces. */
    assert_ok(rename_node("/p", "/f"));
    assert_ok(write_as_client("/f"));
}

/* Editors rename a file to a backup name and then write a new one. */
TEST_AT_LEVEL(a_new_file_inherits_from_the_node_that_has_just_left_its_name, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, READ_ACL);
    assert_ok(rename_node("/p", "/p~"));
    reopen();
    make_file("/p", "");
    expect_attr("/p", .has_acl, .kind == NODE_PLAIN, .face == FACE_AS_FILE);
    assert_ok(remove_node("/p~"));

    assert_ok(rename_node("/p", "/p~"));
    assert_ok(rename_node("/new", "/p"));
    expect_attr("/p", .has_acl);
}

TEST_AT_LEVEL(a_name_that_was_left_long_ago_or_by_a_removed_node_passes_nothing_on,
              FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, NO_ACL);
    assert_ok(rename_node("/p", "/q"));
    tested->now_ns += 11 * MINUTE_NS;
    make_file("/p", "");
    assert_err(write_as_client("/p"), ERR_ACCESS);

    assert_ok(rename_node("/q", "/r"));
    assert_ok(remove_node("/r"));
    make_file("/q", "");
    assert_err(write_as_client("/q"), ERR_ACCESS);
}

/* Otherwise a program that moves nodes out of a queue would fill the tree with their former names. */
TEST_AT_LEVEL(the_former_names_of_a_node_are_removed_with_it, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_LEVEL_MAX, NO_ACL);
    assert_ok(rename_node("/p", "/q"));
    assert_int_not_equal(count_tree_rows("B"), 0);
    assert_ok(rename_node("/q", "/p"));
    assert_ok(link_node("/p", "/r"));
    assert_ok(remove_node("/p"));
    assert_ok(remove_node("/r"));
    assert_int_equal(count_tree_rows("B"), 0);
}

/* Older replicas neither let a file inherit from the node that it replaces, nor record former names. */
TEST_AT_LEVEL(inheriting_needs_its_level, FEATURE_ZOOKEEPER)
{
    make_nodes(FEATURE_INHERIT - 1, NO_ACL);
    assert_ok(rename_node("/new", "/p"));
    assert_err(write_as_client("/p"), ERR_ACCESS);
    assert_int_equal(count_tree_rows("B"), 0);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A directory sets the lifetime of new nodes in it, and ephemeral nodes end with their session.
 */
#include <errno.h>

#include "tests/lib/tree_steps.h"

#define expect_ephemerals(session, count) \
    assert_int_equal(tree_session_ephemerals(TREE, session), count)
#define remove_owned(ino) apply(REQUEST_REMOVE(AT_INO(ino), .owned = true))

TREE_FIXTURE(NULL);

/* ---- the lifetime of a directory ---- */

TEST_F(a_lifetime_is_set_and_stays)
{
    make_dir("/d");
    expect_attr("/d", .lifetime == LIFE_PERSISTENT);
    assert_ok(set_lifetime("/d", LIFE_GROUP));
    expect_result(.changes[0].kind == CHANGE_ATTR, .changes[0].attr.lifetime == LIFE_GROUP);
    reopen();
    expect_attr("/d", .lifetime == LIFE_GROUP, .azxid == last_zxid(), .aversion == 0);
    assert_ok(set_lifetime("/d", LIFE_PERSISTENT));
    expect_attr("/d", .lifetime == LIFE_PERSISTENT);
}

TEST_F(a_lifetime_is_set_only_on_nodes_that_may_have_children)
{
    make_file("/f", NULL);
    make_plain("/p", NULL);
    assert_err(set_lifetime("/f", LIFE_FD), ERR_INVALID);
    assert_ok(set_lifetime("/p", LIFE_FD));
    assert_ok(set_lifetime("/", LIFE_FD));
    expect_attr("/", .lifetime == LIFE_FD);
}

TEST_F(setting_a_lifetime_needs_the_right_to_chmod)
{
    make_with("/d", NODE_DIR, .mode = 0777, .uid = 7);
    become_user(8);
    assert_err(set_lifetime("/d", LIFE_FD), ERR_PERM);
    become_user(7);
    assert_ok(set_lifetime("/d", LIFE_FD));
}

TEST_F(directories_and_ephemeral_nodes_inherit_the_lifetime)
{
    make_dir("/d");
    assert_ok(set_lifetime("/d", LIFE_PARENT));
    make_dir("/d/d");
    make_plain("/d/p", NULL);
    make_file("/d/f", NULL);
    make_ephemeral("/d/e", NODE_FILE);
    make_ephemeral("/d/ed", NODE_DIR);

    expect_attr("/d/d", .lifetime == LIFE_PARENT, .owner == 0);
    expect_attr("/d/p", .lifetime == LIFE_PARENT);
    expect_attr("/d/f", .lifetime == LIFE_PERSISTENT);
    expect_attr("/d/e", .lifetime == LIFE_PARENT);
    expect_attr("/d/ed", .lifetime == LIFE_PARENT);
}

TEST_F(the_row_of_a_node_holds_lifetime_attributes_data_and_session_at_once)
{
    make_ephemeral("/e", NODE_DIR);
    make_with("/p", NODE_PLAIN, .mode = 0755, .data = BYTES("data"), .holder = BYTES("holder"));

    for (int clears = 0; clears < 2; clears++) {
        enum node_lifetime lifetime = clears ? LIFE_PERSISTENT : LIFE_GROUP;
        assert_ok(set_lifetime("/p", lifetime));
        expect_data("/p", "data");
        assert_ok(rename_node("/p", "/e/p"));
        expect_data("/e/p", "data");
        assert_ok(clears ? remove_xattr("/e/p", "user.a") : set_xattr("/e/p", "user.a", "b"));
        expect_data("/e/p", "data");
        expect_attr("/e/p", .within == tested->session, .lifetime == lifetime,
                    .has_xattrs != clears);
        assert_ok(rename_node("/e/p", "/p"));
        expect_data("/p", "data");
        expect_attr("/p", .within == 0);
    }
}

/* ---- the lifetime `lock` ---- */

static void make_lock(void)
{
    raise_level(FEATURE_LOCK_DIRS);
    assert_ok(set_lifetime("/", LIFE_LOCK));
    make_ephemeral("/lock", NODE_DIR);
    make_dir("/lock/d");
    make_file("/lock/pid", NULL);
}

TEST_AT_LEVEL(the_lifetime_lock_needs_its_level, FEATURE_ZOOKEEPER)
{
    raise_level(FEATURE_JOBS);
    assert_err(set_lifetime("/", LIFE_LOCK), ERR_MALFORMED);
}

TEST_AT_LEVEL(another_session_can_only_take_files_out_of_a_lock_or_break_it, FEATURE_ZOOKEEPER)
{
    make_lock();
    reopen();
    open_session(2);
    make_ephemeral("/mine", NODE_DIR);
    make_file("/f", NULL);
    assert_err(remove_node("/lock"), ERR_BUSY);
    assert_err(remove_dir("/lock/d"), ERR_BUSY);
    assert_err(rename_node("/lock", "/aside"), ERR_BUSY);
    assert_err(rename_node("/mine", "/lock"), ERR_BUSY);
    assert_err(rename_node("/f", "/lock/f"), ERR_BUSY);
    assert_err(exchange("/lock/pid", "/f"), ERR_BUSY);
    assert_err(link_node("/lock/pid", "/lock/two"), ERR_BUSY);
    assert_err(create_node("/lock/d/f", NODE_FILE, NULL), ERR_BUSY);
    assert_err(set_lifetime("/lock", LIFE_JOB), ERR_BUSY);
    assert_ok(remove_file("/lock/pid"));
    assert_ok(apply(REQUEST_REMOVE(AT("/lock"), .recursive = true)));
    expect_missing("/lock");
}

/* ---- ephemeral directories ---- */

TEST_F(nodes_made_in_an_ephemeral_directory_end_with_it)
{
    uint64_t first = tested->session;

    make_ephemeral("/lock", NODE_DIR);
    make_ephemeral("/lock/e", NODE_FILE);
    expect_attr("/lock/e", .owner == 0, .within == first, .lifetime == LIFE_PERSISTENT);
    open_session(2);
    make_dir("/lock/d");
    make_ephemeral("/lock/d/f", NODE_FILE);
    expect_attr("/lock/d/f", .within == first);
    expect_ephemerals(tested->session, 0);
    expect_ephemerals(first, 4);

    assert_ok(close_session(tested->session));
    assert_ok(lookup("/lock/d/f"));
    assert_ok(close_session(first));
    assert_int_equal(RESULT.change_count, 4);
    expect_node_count(1);
}

TEST_F(an_ephemeral_node_of_zookeeper_has_no_children)
{
    make_ephemeral("/p", NODE_PLAIN);
    assert_err(create_node("/p/a", NODE_PLAIN, NULL), ERR_EPHEMERAL_CHILDREN);
    make_plain("/a", NULL);
    assert_err(rename_node("/a", "/p/a"), ERR_EPHEMERAL_CHILDREN);

    /* Below an ephemeral directory, an ephemeral plain node may have children like any other node. */
    make_ephemeral("/d", NODE_DIR);
    make_ephemeral("/d/p", NODE_PLAIN);
    make_plain("/d/p/a", NULL);
}

TEST_F(a_renamed_node_keeps_its_owner)
{
    make_dir("/svc");
    make_ephemeral("/e", NODE_DIR);
    make_file("/e/f", NULL);
    assert_ok(rename_node("/e", "/svc/e"));
    expect_attr("/svc/e", .owner == tested->session);
    expect_attr("/svc/e/f", .within == tested->session);

    make_ephemeral("/e2", NODE_DIR);
    assert_ok(rename_node("/svc/e", "/e2/e"));
    expect_attr("/e2/e", .owner == tested->session);
    expect_ephemerals(tested->session, 3);
    assert_ok(close_session(tested->session));
    expect_node_count(2);
}

TEST_F(a_rename_changes_the_session_that_a_single_node_ends_with)
{
    uint64_t first = tested->session;

    make_ephemeral("/a", NODE_DIR);
    open_session(2);
    make_ephemeral("/b", NODE_DIR);
    make_file("/f", NULL);
    assert_ok(rename_node("/f", "/a/f"));
    expect_ephemerals(first, 2);
    assert_ok(rename_node("/a/f", "/b/f"));
    expect_ephemerals(first, 1);
    expect_ephemerals(tested->session, 2);

    make_file("/g", NULL);
    assert_ok(exchange("/g", "/b/f"));
    expect_attr("/b/f", .within == tested->session);
    expect_attr("/g", .within == 0);
    assert_ok(rename_node("/g", "/b/f"));
    expect_ephemerals(tested->session, 2);
}

TEST_F(a_directory_with_children_or_an_owner_cannot_move_to_another_session)
{
    make_ephemeral("/a", NODE_DIR);
    make_dir("/a/d");
    make_file("/a/d/f", NULL);
    make_dir("/d");
    make_file("/d/f", NULL);
    assert_err(rename_node("/d", "/a/e"), ERR_CROSS_EPHEMERAL);
    assert_err(rename_node("/a/d", "/e"), ERR_CROSS_EPHEMERAL);
    assert_err(exchange("/d", "/a/d"), ERR_CROSS_EPHEMERAL);
    assert_int_equal(err_errno(ERR_CROSS_EPHEMERAL), EXDEV);
    assert_ok(rename_node("/a/d", "/a/e"));

    open_session(2);
    make_ephemeral("/b", NODE_DIR);
    assert_err(rename_node("/b", "/a/b"), ERR_CROSS_EPHEMERAL);
    assert_ok(rename_node("/b", "/d/b"));
}

TEST_AT_LEVEL(the_number_of_nodes_that_end_with_a_session_is_limited, FEATURE_ZOOKEEPER)
{
    make_ephemeral("/d", NODE_DIR);
    make_file("/f", NULL);
    for (unsigned i = 2; i <= EPHEMERALS_PER_SESSION_MAX; i++) {
        make_ephemeral(formatted(i % 2 == 0 ? "/d/%u" : "/%u", i), NODE_FILE);
    }
    expect_ephemerals(tested->session, EPHEMERALS_PER_SESSION_MAX);
    assert_err(create_with("/e", NODE_FILE, .ephemeral = true), ERR_EPHEMERALS_FULL);
    assert_err(create_node("/d/e", NODE_FILE, NULL), ERR_EPHEMERALS_FULL);
    assert_err(rename_node("/f", "/d/f"), ERR_EPHEMERALS_FULL);
    make_file("/e", NULL);

    assert_ok(rename_node("/d/2", "/2"));
    make_file("/d/e", NULL);
    assert_ok(close_session(tested->session));
    assert_int_equal(RESULT.change_count, EPHEMERALS_PER_SESSION_MAX);
    expect_node_count(4);
}

TEST_AT_LEVEL(nodes_made_below_the_level_are_counted_when_it_is_raised, FEATURE_ZOOKEEPER)
{
    start_tree(FEATURE_BASE);
    uint64_t first = tested->session;
    make_ephemeral("/lock", NODE_DIR);
    make_dir("/lock/d");
    make_file("/lock/d/f", NULL);
    open_session(2);
    make_ephemeral("/lock/d/other", NODE_DIR);
    make_file("/lock/d/other/f", NULL);
    make_file("/f", NULL);
    expect_ephemerals(tested->session, 0);

    raise_level(FEATURE_ZOOKEEPER);
    expect_ephemerals(first, 3);
    expect_ephemerals(tested->session, 2);
    expect_attr("/lock/d/f", .within == first);
    expect_attr("/lock/d/other/f", .within == tested->session);
    expect_attr("/f", .within == 0);
    recount();

    assert_ok(close_session(first));
    expect_ephemerals(tested->session, 0);
    expect_node_count(2);
}

/* ---- removal by the owner ---- */

TEST_AT_LEVEL(an_owner_removes_its_directory_with_everything_below_it, FEATURE_ZOOKEEPER)
{
    make_ephemeral("/lock", NODE_DIR);
    uint64_t ino = RESULT.ino;
    make_dir("/lock/d");
    make_file("/lock/d/f", NULL);

    assert_ok(remove_owned(ino));
    expect_result(.change_count == 3, .removed, .ino == ino, .parent_attr.ino == ROOT_INO,
                  .parent_attr.children == 0);
    expect_node_count(1);
    expect_ephemerals(tested->session, 0);
    assert_err(remove_owned(ino), ERR_NO_NODE);
}

TEST_F(only_the_owner_may_make_an_owned_removal)
{
    make_ephemeral("/lock", NODE_DIR);
    make_file("/lock/f", NULL);
    assert_err(remove_owned(attr_of("/lock/f").ino), ERR_NO_NODE);
    assert_err(remove_owned(ROOT_INO), ERR_NO_NODE);
    open_session(2);
    assert_err(remove_owned(attr_of("/lock").ino), ERR_NO_NODE);
    assert_ok(lookup("/lock/f"));
}

TEST_F(an_owned_removal_names_nothing_but_the_ino)
{
    make_ephemeral("/e", NODE_FILE);
    assert_err(apply(REQUEST_REMOVE(AT("/e"), .owned = true)), ERR_MALFORMED);
    assert_err(apply(REQUEST_REMOVE(AT_NAME(ROOT_INO, "e", 1), .owned = true)), ERR_MALFORMED);
    assert_err(apply(REQUEST_REMOVE(AT_INO(ROOT_INO), .owned = true, .if_version = true)),
               ERR_MALFORMED);
    assert_ok(lookup("/e"));
}

TEST_F(a_removal_reports_the_removed_node_also_when_it_is_repeated)
{
    make_file("/f", NULL);
    uint64_t ino = RESULT.ino;
    assert_false(RESULT.removed);

    assert_ok(remove_node("/f"));
    expect_result(.removed, .ino == ino);
    tested->sequence--;
    assert_ok(remove_node("/f"));
    expect_result(.replayed, .removed, .ino == ino);
    assert_ok(cancel(tested->sequence));
    expect_result(.removed, .ino == ino);
    assert_err(remove_node("/f"), ERR_NO_NODE);
    assert_false(RESULT.removed);
}

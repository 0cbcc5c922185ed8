/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: lifetimes of directories, nodes that end with a session.
 */
#include <errno.h>

#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

static enum err create(struct tree_fixture *fixture, const char *path, enum node_kind kind)
{
    return fixture_create(fixture, path, kind, NULL);
}

static enum err set_lifetime(struct tree_fixture *fixture, const char *path, Wire__Lifetime life)
{
    return fixture_setattr(fixture, path, SETATTR_OP(.set_lifetime = true, .lifetime = life));
}

static enum err remove_owned(struct tree_fixture *fixture, uint64_t ino)
{
    return fixture_apply(fixture, REQUEST_REMOVE(AT_INO(ino), .owned = true)->op);
}

static uint64_t count(struct tree_fixture *fixture)
{
    return tree_session_ephemerals(fixture->tree, fixture->session);
}

FIXTURE(struct tree_fixture, fixture_setup_zookeeper, fixture_teardown);

/* ---- the policy ---- */

TEST_F(a_lifetime_is_set_and_stays)
{
    uint64_t zxid = 0;

    assert_int_equal(create(fixture, "/d", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d").lifetime, LIFE_PERSISTENT);
    assert_int_equal(set_lifetime(fixture, "/d", WIRE__LIFETIME__LIFETIME_GROUP), ERR_OK);
    zxid = fixture->result.zxid;
    assert_int_equal(fixture->result.changes[0].kind, CHANGE_ATTR);
    assert_int_equal(fixture->result.changes[0].attr.lifetime, LIFE_GROUP);
    fixture_reopen(fixture);
    assert_int_equal(fixture_attr(fixture, "/d").lifetime, LIFE_GROUP);
    assert_int_equal(fixture_attr(fixture, "/d").azxid, zxid);
    assert_int_equal(fixture_attr(fixture, "/d").aversion, 0);
    assert_int_equal(set_lifetime(fixture, "/d", WIRE__LIFETIME__LIFETIME_PERSISTENT), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d").lifetime, LIFE_PERSISTENT);
}

TEST_F(only_nodes_that_may_have_children_have_a_policy)
{
    assert_int_equal(create(fixture, "/f", NODE_FILE), ERR_OK);
    assert_int_equal(create(fixture, "/p", NODE_PLAIN), ERR_OK);
    assert_int_equal(set_lifetime(fixture, "/f", WIRE__LIFETIME__LIFETIME_FD), ERR_INVALID);
    assert_int_equal(set_lifetime(fixture, "/p", WIRE__LIFETIME__LIFETIME_FD), ERR_OK);
    assert_int_equal(set_lifetime(fixture, "/", WIRE__LIFETIME__LIFETIME_FD), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/").lifetime, LIFE_FD);
}

TEST_F(setting_a_lifetime_needs_the_right_to_chmod)
{
    Wire__CreateOp *op = CREATE_OP(.kind = WIRE__KIND__KIND_DIR, .mode = 0777, .uid = 7);
    assert_int_equal(fixture_create_with(fixture, "/d", op), ERR_OK);
    fixture_become(fixture, 8, 8);
    assert_int_equal(set_lifetime(fixture, "/d", WIRE__LIFETIME__LIFETIME_FD), ERR_PERM);
    fixture_become(fixture, 7, 7);
    assert_int_equal(set_lifetime(fixture, "/d", WIRE__LIFETIME__LIFETIME_FD), ERR_OK);
}

TEST_F(directories_inherit_the_lifetime)
{
    assert_int_equal(create(fixture, "/d", NODE_DIR), ERR_OK);
    assert_int_equal(set_lifetime(fixture, "/d", WIRE__LIFETIME__LIFETIME_PARENT), ERR_OK);
    assert_int_equal(create(fixture, "/d/d", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/d/p", NODE_PLAIN), ERR_OK);
    assert_int_equal(create(fixture, "/d/f", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/d/e", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/d/ed", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/d/d").lifetime, LIFE_PARENT);
    assert_int_equal(fixture_attr(fixture, "/d/p").lifetime, LIFE_PARENT);
    assert_int_equal(fixture_attr(fixture, "/d/f").lifetime, LIFE_PERSISTENT);
    assert_int_equal(fixture_attr(fixture, "/d/e").lifetime, LIFE_PARENT);
    assert_int_equal(fixture_attr(fixture, "/d/ed").lifetime, LIFE_PARENT);
    assert_int_equal(fixture_attr(fixture, "/d/d").owner, 0);
}

/* A node's row can hold all of these at once, set in any order. */
TEST_F(lifetime_attributes_data_and_session_lie_side_by_side)
{
    assert_int_equal(fixture_create_ephemeral(fixture, "/e", NODE_DIR), ERR_OK);
    Wire__CreateOp *op =
        CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .mode = 0755, .data = wire_bytes("data", 4),
                  .holder = wire_bytes("holder", 6));
    assert_int_equal(fixture_create_with(fixture, "/p", op), ERR_OK);
    Wire__XattrOp *xattr = XATTR_OP(.name = wire_bytes("user.a", 6), .value = wire_bytes("b", 1));
    for (unsigned i = 0; i < 2; i++) {
        bool away = i == 1;
        Wire__Lifetime life =
            away ? WIRE__LIFETIME__LIFETIME_PERSISTENT : WIRE__LIFETIME__LIFETIME_GROUP;
        assert_int_equal(set_lifetime(fixture, "/p", life), ERR_OK);
        fixture_expect_data(fixture, "/p", "data");
        assert_int_equal(fixture_rename(fixture, "/p", "/e/p", FIXTURE_RENAME), ERR_OK);
        fixture_expect_data(fixture, "/e/p", "data");
        xattr->remove = away;
        xattr->value.len = away ? 0 : 1;
        assert_int_equal(fixture_xattr(fixture, "/e/p", xattr), ERR_OK);
        fixture_expect_data(fixture, "/e/p", "data");
        assert_int_equal(fixture_attr(fixture, "/e/p").within, fixture->session);
        assert_int_equal(fixture_attr(fixture, "/e/p").lifetime, life);
        assert_int_equal(fixture_attr(fixture, "/e/p").has_xattrs, !away);
        assert_int_equal(fixture_rename(fixture, "/e/p", "/p", FIXTURE_RENAME), ERR_OK);
        fixture_expect_data(fixture, "/p", "data");
        assert_int_equal(fixture_attr(fixture, "/p").within, 0);
    }
}

/* ---- ephemeral directories ---- */

TEST_F(nodes_made_in_an_ephemeral_directory_end_with_it)
{
    uint64_t first = fixture->session;

    assert_int_equal(fixture_create_ephemeral(fixture, "/lock", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/lock/e", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/lock/e").owner, 0);
    assert_int_equal(fixture_attr(fixture, "/lock/e").within, first);
    assert_int_equal(fixture_attr(fixture, "/lock/e").lifetime, LIFE_PERSISTENT);
    fixture_open(fixture, 2);
    assert_int_equal(create(fixture, "/lock/d", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/lock/d/f", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/lock/d/f").within, first);
    assert_int_equal(count(fixture), 0);
    assert_int_equal(tree_session_ephemerals(fixture->tree, first), 4);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_true(fixture_exists(fixture, "/lock/d/f"));
    assert_int_equal(fixture_close(fixture, first, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, 4);
    assert_int_equal(tree_node_count(fixture->tree), 1);
}

TEST_F(an_ephemeral_node_of_zookeeper_has_no_children)
{
    assert_int_equal(fixture_create_ephemeral(fixture, "/p", NODE_PLAIN), ERR_OK);
    assert_int_equal(create(fixture, "/p/a", NODE_PLAIN), ERR_EPHEMERAL_CHILDREN);
    assert_int_equal(create(fixture, "/a", NODE_PLAIN), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/a", "/p/a", FIXTURE_RENAME), ERR_EPHEMERAL_CHILDREN);
    /* Below an ephemeral directory, an ephemeral plain node may have children like any other node. */
    assert_int_equal(fixture_create_ephemeral(fixture, "/d", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/d/p", NODE_PLAIN), ERR_OK);
    assert_int_equal(create(fixture, "/d/p/a", NODE_PLAIN), ERR_OK);
}

TEST_F(a_renamed_node_keeps_its_owner)
{
    assert_int_equal(create(fixture, "/svc", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_create_ephemeral(fixture, "/e", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/e/f", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/e", "/svc/e", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/svc/e").owner, fixture->session);
    assert_int_equal(fixture_attr(fixture, "/svc/e/f").within, fixture->session);
    /* A move into another directory of the same session works too. */
    assert_int_equal(fixture_create_ephemeral(fixture, "/e2", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/svc/e", "/e2/e", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/e2/e").owner, fixture->session);
    assert_int_equal(count(fixture), 3);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(tree_node_count(fixture->tree), 2);
}

TEST_F(a_rename_changes_the_session_that_a_single_node_ends_with)
{
    uint64_t first = fixture->session;

    assert_int_equal(fixture_create_ephemeral(fixture, "/a", NODE_DIR), ERR_OK);
    fixture_open(fixture, 2);
    assert_int_equal(fixture_create_ephemeral(fixture, "/b", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/f", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/f", "/a/f", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(tree_session_ephemerals(fixture->tree, first), 2);
    assert_int_equal(fixture_rename(fixture, "/a/f", "/b/f", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(tree_session_ephemerals(fixture->tree, first), 1);
    assert_int_equal(count(fixture), 2);
    assert_int_equal(create(fixture, "/g", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/g", "/b/f", FIXTURE_EXCHANGE), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/b/f").within, fixture->session);
    assert_int_equal(fixture_attr(fixture, "/g").within, 0);
    assert_int_equal(fixture_rename(fixture, "/g", "/b/f", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(count(fixture), 2);
}

TEST_F(a_directory_in_use_cannot_move_to_another_session)
{
    assert_int_equal(fixture_create_ephemeral(fixture, "/a", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/a/d", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/a/d/f", NODE_FILE), ERR_OK);
    assert_int_equal(create(fixture, "/d", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/d/f", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d", "/a/e", FIXTURE_RENAME), ERR_CROSS_EPHEMERAL);
    assert_int_equal(fixture_rename(fixture, "/a/d", "/e", FIXTURE_RENAME), ERR_CROSS_EPHEMERAL);
    assert_int_equal(fixture_rename(fixture, "/d", "/a/d", FIXTURE_EXCHANGE), ERR_CROSS_EPHEMERAL);
    assert_int_equal(err_errno(ERR_CROSS_EPHEMERAL), EXDEV);
    assert_int_equal(fixture_rename(fixture, "/a/d", "/a/e", FIXTURE_RENAME), ERR_OK);
    fixture_open(fixture, 2);
    assert_int_equal(fixture_create_ephemeral(fixture, "/b", NODE_DIR), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/b", "/a/b", FIXTURE_RENAME), ERR_CROSS_EPHEMERAL);
    assert_int_equal(fixture_rename(fixture, "/b", "/d/b", FIXTURE_RENAME), ERR_OK);
}

/* ---- the limit ---- */

TEST_F(a_session_has_a_limit_of_nodes_that_end_with_it)
{
    char path[32];

    assert_int_equal(fixture_create_ephemeral(fixture, "/d", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/f", NODE_FILE), ERR_OK);
    for (unsigned i = 2; i <= EPHEMERALS_PER_SESSION_MAX; i++) {
        (void)snprintf(path, sizeof(path), i % 2 == 0 ? "/d/%u" : "/%u", i);
        assert_int_equal(fixture_create_ephemeral(fixture, path, NODE_FILE), ERR_OK);
    }
    assert_int_equal(count(fixture), EPHEMERALS_PER_SESSION_MAX);
    assert_int_equal(fixture_create_ephemeral(fixture, "/e", NODE_FILE), ERR_EPHEMERALS_FULL);
    assert_int_equal(create(fixture, "/d/e", NODE_FILE), ERR_EPHEMERALS_FULL);
    assert_int_equal(fixture_rename(fixture, "/f", "/d/f", FIXTURE_RENAME), ERR_EPHEMERALS_FULL);
    assert_int_equal(create(fixture, "/e", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d/2", "/2", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(create(fixture, "/d/e", NODE_FILE), ERR_OK);
    assert_int_equal(fixture_close(fixture, fixture->session, 1), ERR_OK);
    assert_int_equal(fixture->result.change_count, EPHEMERALS_PER_SESSION_MAX);
    assert_int_equal(tree_node_count(fixture->tree), 4);
}

/* ---- owned removal ---- */

TEST_F(an_owner_removes_its_directory_with_all_below)
{
    uint64_t ino = 0;

    assert_int_equal(fixture_create_ephemeral(fixture, "/lock", NODE_DIR), ERR_OK);
    ino = fixture->result.ino;
    assert_int_equal(create(fixture, "/lock/d", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/lock/d/f", NODE_FILE), ERR_OK);
    assert_int_equal(remove_owned(fixture, ino), ERR_OK);
    assert_int_equal(fixture->result.change_count, 3);
    assert_true(fixture->result.removed);
    assert_int_equal(fixture->result.ino, ino);
    assert_int_equal(fixture->result.parent_attr.ino, ROOT_INO);
    assert_int_equal(fixture->result.parent_attr.children, 0);
    assert_int_equal(tree_node_count(fixture->tree), 1);
    assert_int_equal(count(fixture), 0);
    assert_int_equal(remove_owned(fixture, ino), ERR_NO_NODE);
}

TEST_F(only_the_owner_may_make_an_owned_removal)
{
    uint64_t lock = 0;
    uint64_t below = 0;

    assert_int_equal(fixture_create_ephemeral(fixture, "/lock", NODE_DIR), ERR_OK);
    lock = fixture->result.ino;
    assert_int_equal(create(fixture, "/lock/f", NODE_FILE), ERR_OK);
    below = fixture->result.ino;
    assert_int_equal(remove_owned(fixture, below), ERR_NO_NODE);
    assert_int_equal(remove_owned(fixture, ROOT_INO), ERR_NO_NODE);
    fixture_open(fixture, 2);
    assert_int_equal(remove_owned(fixture, lock), ERR_NO_NODE);
    assert_true(fixture_exists(fixture, "/lock/f"));
}

TEST_F(an_owned_removal_names_nothing_but_the_ino)
{
    Wire__Address at = WIRE__ADDRESS__INIT;

    assert_int_equal(fixture_create_ephemeral(fixture, "/e", NODE_FILE), ERR_OK);
    Wire__RemoveOp *remove = REMOVE_OP(.at = &at, .owned = true);
    Wire__Op *op = OP(REMOVE, remove, remove);
    at.path = wire_bytes("/e", 2);
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    at.path = wire_bytes("", 0);
    at.name = wire_bytes("e", 1);
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    at.name = wire_bytes("", 0);
    remove->if_version = true;
    assert_int_equal(fixture_apply(fixture, op), ERR_MALFORMED);
    assert_true(fixture_exists(fixture, "/e"));
}

TEST_F(a_removal_reports_the_removed_node_also_when_it_is_repeated)
{
    uint64_t ino = 0;

    assert_int_equal(create(fixture, "/f", NODE_FILE), ERR_OK);
    ino = fixture->result.ino;
    assert_false(fixture->result.removed);
    assert_int_equal(fixture_remove(fixture, "/f", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_true(fixture->result.removed);
    assert_int_equal(fixture->result.ino, ino);
    fixture->sequence--;
    assert_int_equal(fixture_remove(fixture, "/f", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_true(fixture->result.replayed && fixture->result.removed);
    assert_int_equal(fixture->result.ino, ino);
    assert_int_equal(fixture_apply(fixture, REQUEST_CANCEL(fixture->sequence)->op), ERR_OK);
    assert_true(fixture->result.removed);
    assert_int_equal(fixture->result.ino, ino);
    assert_int_equal(fixture_remove(fixture, "/f", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_NO_NODE);
    assert_false(fixture->result.removed);
}

/* ---- the level ---- */

TEST_WITH(nodes_made_below_the_level_are_counted_when_it_is_raised, fixture_setup, fixture_teardown)
{
    uint64_t first = fixture->session;

    assert_int_equal(fixture_create_ephemeral(fixture, "/lock", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/lock/d", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/lock/d/f", NODE_FILE), ERR_OK);
    fixture_open(fixture, 2);
    assert_int_equal(fixture_create_ephemeral(fixture, "/lock/d/other", NODE_DIR), ERR_OK);
    assert_int_equal(create(fixture, "/lock/d/other/f", NODE_FILE), ERR_OK);
    assert_int_equal(create(fixture, "/f", NODE_FILE), ERR_OK);
    assert_int_equal(count(fixture), 0);
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(tree_session_ephemerals(fixture->tree, first), 3);
    assert_int_equal(count(fixture), 2);
    assert_int_equal(fixture_attr(fixture, "/lock/d/f").within, first);
    assert_int_equal(fixture_attr(fixture, "/lock/d/other/f").within, fixture->session);
    assert_int_equal(fixture_attr(fixture, "/f").within, 0);
    fixture_recount(fixture);
    assert_int_equal(fixture_close(fixture, first, 1), ERR_OK);
    assert_int_equal(count(fixture), 0);
    assert_int_equal(tree_node_count(fixture->tree), 2);
}

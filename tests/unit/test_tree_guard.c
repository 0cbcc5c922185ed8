/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: how modes restrict ZooKeeper clients, and from which level on. tests/clients/modes.py compares
 * all modes with a mount.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

/* An ACL of one line: "anyone" of scheme world. */
#define ANYONE "\5world\0\6anyone"

static const uint8_t ids[] = "\0\0\0\0" ANYONE;
static const uint8_t super[] = "\0\0\0\0\5super\0\0";
static const uint8_t open_acl[] = "\0\0\0\x1f" ANYONE;
static const uint8_t closed_acl[] = "\0\0\0\x10" ANYONE;
static const uint8_t read_acl[] = "\0\0\0\1" ANYONE;

static void become_client(struct tree_fixture *fixture)
{
    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    fixture->identity.zookeeper = wire_bytes(ids, sizeof ids - 1);
}

static void become_mount(struct tree_fixture *fixture)
{
    fixture->identity = (Wire__Identity)WIRE__IDENTITY__INIT;
    fixture_become_trusted(fixture);
}

static enum err create_of_mode(struct tree_fixture *fixture, const char *path, enum node_kind kind,
                               uint32_t mode)
{
    return fixture_create_with(fixture, path, CREATE_OP(.kind = (Wire__Kind)kind, .mode = mode));
}

static enum err set_acl(struct tree_fixture *fixture, const char *path, const void *acl, size_t len)
{
    return fixture_setattr(fixture, path, SETATTR_OP(.set_acl = true, .acl = wire_bytes(acl, len)));
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

/* An upgrade changes the rules for existing nodes, in one entry that all replicas apply. */
TEST_F(modes_bind_clients_from_their_level_on)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/d", NODE_DIR, 0700), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/d/f", NODE_FILE, 0666), ERR_OK);
    become_client(fixture);
    assert_int_equal(create_of_mode(fixture, "/p", NODE_PLAIN, 0600), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/d/f", "x"), ERR_OK);
    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/d/f", "y"), ERR_ACCESS);
    assert_int_equal(fixture_write(fixture, "/p", "y"), ERR_OK);
    fixture->identity.free_of_modes = true;
    assert_int_equal(fixture_write(fixture, "/d/f", "y"), ERR_OK);
    fixture->identity.free_of_modes = false;
    fixture->identity.zookeeper = wire_bytes(super, sizeof super - 1);
    assert_int_equal(fixture_write(fixture, "/d/f", "z"), ERR_OK);
}

TEST_F(freedom_of_modes_needs_its_level)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    become_client(fixture);
    fixture->identity.free_of_modes = true;
    assert_int_equal(create_of_mode(fixture, "/p", NODE_PLAIN, 0644), ERR_MALFORMED);
    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/p", NODE_PLAIN, 0644), ERR_OK);
}

/* Below FEATURE_GUARDS an open ACL is stored as no ACL, so that the rows equal those of older replicas. */
TEST_F(an_open_acl_differs_from_none_where_a_mode_binds)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ZOOKEEPER), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/f", NODE_FILE, 0600), ERR_OK);
    assert_int_equal(set_acl(fixture, "/f", open_acl, sizeof open_acl - 1), ERR_OK);
    assert_false(fixture->result.attr.has_acl);
    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_int_equal(set_acl(fixture, "/f", open_acl, sizeof open_acl - 1), ERR_OK);
    assert_true(fixture->result.attr.has_acl);
    assert_int_equal(fixture->result.attr.mode, 0600);
    become_client(fixture);
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/p", NODE_PLAIN, 0644), ERR_OK);
    assert_int_equal(set_acl(fixture, "/p", open_acl, sizeof open_acl - 1), ERR_OK);
    assert_false(fixture->result.attr.has_acl);
    become_mount(fixture);
    assert_int_equal(set_acl(fixture, "/f", NULL, 0), ERR_OK);
    assert_false(fixture->result.attr.has_acl);
    become_client(fixture);
    assert_int_equal(fixture_write(fixture, "/f", "y"), ERR_ACCESS);
}

/* quorumctl create --plain makes such nodes; an import gives each node an ACL. */
TEST_F(a_plain_node_without_an_acl_is_bound_by_the_mode_that_it_was_made_with)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/own", NODE_PLAIN, 0600), ERR_OK);
    assert_int_equal(fixture->result.attr.mode, 0600);
    Wire__CreateOp *create = CREATE_OP(.kind = WIRE__KIND__KIND_PLAIN, .mode = 0600,
                                       .acl = wire_bytes(open_acl, sizeof open_acl - 1));
    assert_int_equal(fixture_create_with(fixture, "/imported", create), ERR_OK);
    assert_int_equal(set_acl(fixture, "/own", read_acl, sizeof read_acl - 1), ERR_OK);
    assert_int_equal(set_acl(fixture, "/own", NULL, 0), ERR_OK);
    fixture_reopen(fixture);
    become_client(fixture);
    assert_int_equal(fixture_write(fixture, "/own", "x"), ERR_ACCESS);
    assert_int_equal(create_of_mode(fixture, "/own/x", NODE_PLAIN, 0644), ERR_ACCESS);
    assert_int_equal(create_of_mode(fixture, "/imported/x", NODE_PLAIN, 0644), ERR_OK);
}

/* A mount lets every user enter such a directory who may read it. A direct connection does the same. */
TEST_F(users_enter_the_directories_of_clients_that_they_may_read)
{
    const struct tree_identity user = {.uid = 4711, .gid = 4711};
    const struct tree_address at = {.path = (const uint8_t *)"/p/x", .path_len = 4};
    struct node_attr attr;

    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    become_client(fixture);
    assert_int_equal(create_of_mode(fixture, "/p", NODE_PLAIN, 0644), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/p/x", NODE_PLAIN, 0644), ERR_OK);
    assert_int_equal(tree_lookup(fixture->tree, &at, &user, &attr, NULL), ERR_OK);
    assert_int_equal(set_acl(fixture, "/p", closed_acl, sizeof closed_acl - 1), ERR_OK);
    assert_int_equal(tree_lookup(fixture->tree, &at, &user, &attr, NULL), ERR_ACCESS);
}

/* An application that is refused learns which node refused it. */
TEST_F(the_tree_reports_which_node_refused_by_its_mode)
{
    uint64_t ino = 0;
    uint64_t refused_by = 0;

    assert_int_equal(fixture_raise(fixture, FEATURE_GUARDS), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/d", NODE_DIR, 0755), ERR_OK);
    ino = fixture->result.ino;
    become_client(fixture);
    assert_int_equal(create_of_mode(fixture, "/d/p", NODE_PLAIN, 0644), ERR_ACCESS);
    assert_true(tree_refused_by_mode(fixture->tree, &refused_by));
    assert_int_equal(refused_by, ino);
    become_mount(fixture);
    assert_int_equal(set_acl(fixture, "/d", read_acl, sizeof read_acl - 1), ERR_OK);
    become_client(fixture);
    assert_int_equal(create_of_mode(fixture, "/d/p", NODE_PLAIN, 0644), ERR_ACCESS);
    assert_false(tree_refused_by_mode(fixture->tree, &refused_by));
}

/* Clients can close the root, as in ZooKeeper, but cannot gain rights that its mode denies. */
TEST_F(clients_set_an_acl_on_the_root_which_frees_them_of_no_mode)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_ROOT_ACL - 1), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/f", NODE_FILE, 0644), ERR_OK);
    become_client(fixture);
    assert_int_equal(set_acl(fixture, "/", open_acl, sizeof open_acl - 1), ERR_ACCESS);
    assert_int_equal(fixture_raise(fixture, FEATURE_ROOT_ACL), ERR_OK);
    assert_int_equal(set_acl(fixture, "/f", open_acl, sizeof open_acl - 1), ERR_ACCESS);
    assert_int_equal(set_acl(fixture, "/", open_acl, sizeof open_acl - 1), ERR_OK);
    fixture_reopen(fixture);
    assert_int_equal(fixture_remove(fixture, "/f", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_ACCESS);
    assert_int_equal(create_of_mode(fixture, "/p", NODE_PLAIN, 0644), ERR_OK);
    assert_int_equal(set_acl(fixture, "/", read_acl, sizeof read_acl - 1), ERR_OK);
    assert_int_equal(create_of_mode(fixture, "/q", NODE_PLAIN, 0644), ERR_ACCESS);
    assert_int_equal(set_acl(fixture, "/", open_acl, sizeof open_acl - 1), ERR_ACCESS);
    assert_int_equal(fixture_write(fixture, "/p", "x"), ERR_OK);
    /* An ACL that a mount has set does override the mode, also after a client changes it. */
    become_mount(fixture);
    assert_int_equal(set_acl(fixture, "/", open_acl, sizeof open_acl - 1), ERR_OK);
    become_client(fixture);
    assert_int_equal(set_acl(fixture, "/", open_acl, sizeof open_acl - 1), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/f", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
}

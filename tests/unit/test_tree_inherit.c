/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: a file that a mount puts in the place of an application's node becomes the application's own.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

#define ANYONE    "\5world\0\6anyone"
#define MINUTE_NS (INT64_C(60) * 1000000000)

static const uint8_t ids[] = "\0\0\0\0" ANYONE;
static const uint8_t closed_acl[] = "\0\0\0\x10" ANYONE; /* may change the ACL, and nothing else */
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

static enum err make(struct tree_fixture *fixture, const char *path, enum node_kind kind,
                     const char *data, const uint8_t *acl, size_t acl_len)
{
    Wire__CreateOp *create =
        CREATE_OP(.kind = (Wire__Kind)kind, .mode = 0644, .data = wire_bytes(data, strlen(data)),
                  .acl = wire_bytes(acl, acl_len));
    return fixture_create_with(fixture, path, create);
}

/* Creates /p as a ZooKeeper client, with this ACL, and /new as a mount. */
static void with_nodes(struct tree_fixture *fixture, const uint8_t *acl, size_t acl_len)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_LEVEL_MAX), ERR_OK);
    become_client(fixture);
    assert_int_equal(make(fixture, "/p", NODE_PLAIN, "old", acl, acl_len), ERR_OK);
    become_mount(fixture);
    assert_int_equal(make(fixture, "/new", NODE_FILE, "new", NULL, 0), ERR_OK);
}

static enum err write_as_client(struct tree_fixture *fixture, const char *path)
{
    enum err err = ERR_OK;

    become_client(fixture);
    err = fixture_write(fixture, path, "x");
    become_mount(fixture);
    return err;
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(a_file_that_replaces_the_node_of_an_application_belongs_to_the_application)
{
    with_nodes(fixture, NULL, 0);
    uint32_t version = fixture_attr(fixture, "/p").version;

    assert_int_equal(write_as_client(fixture, "/new"), ERR_ACCESS);
    assert_int_equal(fixture_rename(fixture, "/new", "/p", FIXTURE_RENAME), ERR_OK);
    fixture_expect_data(fixture, "/p", "new");
    assert_true(fixture_attr(fixture, "/p").version > version);
    assert_int_equal(write_as_client(fixture, "/p"), ERR_OK);
    become_client(fixture);
    assert_int_equal(make(fixture, "/p/child", NODE_PLAIN, "", NULL, 0), ERR_OK);
}

TEST_F(the_inherited_acl_opens_the_file_to_no_user_of_a_mount)
{
    with_nodes(fixture, closed_acl, sizeof closed_acl - 1);

    assert_int_equal(fixture_attr(fixture, "/p").mode, 0600);
    assert_int_equal(fixture_rename(fixture, "/new", "/p", FIXTURE_RENAME), ERR_OK);
    assert_true(fixture_attr(fixture, "/p").has_acl);
    assert_int_equal(fixture_attr(fixture, "/p").mode, 0600);
    assert_int_equal(write_as_client(fixture, "/p"), ERR_ACCESS);
}

TEST_F(the_acl_of_a_file_from_a_mount_stays_too_and_its_mode_is_free)
{
    with_nodes(fixture, NULL, 0);

    assert_int_equal(make(fixture, "/f", NODE_FILE, "old", read_acl, sizeof read_acl - 1), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/new", "/f", FIXTURE_RENAME), ERR_OK);
    assert_true(fixture_attr(fixture, "/f").has_acl);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0644);
    assert_int_equal(fixture_attr(fixture, "/f").kind, NODE_FILE);
}

TEST_F(other_files_that_are_replaced_leave_nothing)
{
    with_nodes(fixture, NULL, 0);

    assert_int_equal(make(fixture, "/f", NODE_FILE, "old", NULL, 0), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/new", "/f", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(write_as_client(fixture, "/f"), ERR_ACCESS);
    /* An application's node remains the application's, whatever it replaces. */
    assert_int_equal(fixture_rename(fixture, "/p", "/f", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(write_as_client(fixture, "/f"), ERR_OK);
}

TEST_F(a_new_file_under_the_name_of_a_backup_belongs_to_the_application)
{
    with_nodes(fixture, read_acl, sizeof read_acl - 1);

    assert_int_equal(fixture_rename(fixture, "/p", "/p~", FIXTURE_RENAME), ERR_OK);
    fixture_reopen(fixture);
    become_mount(fixture);
    assert_int_equal(make(fixture, "/p", NODE_FILE, "", NULL, 0), ERR_OK);
    assert_true(fixture_attr(fixture, "/p").has_acl);
    assert_int_equal(fixture_attr(fixture, "/p").kind, NODE_PLAIN);
    assert_int_equal(fixture_attr(fixture, "/p").face, FACE_AS_FILE);
    assert_int_equal(fixture_remove(fixture, "/p~", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    /* Once more, and the new file comes by a rename. */
    assert_int_equal(fixture_rename(fixture, "/p", "/p~", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/new", "/p", FIXTURE_RENAME), ERR_OK);
    assert_true(fixture_attr(fixture, "/p").has_acl);
}

TEST_F(a_name_that_was_left_long_ago_or_by_a_removed_node_is_free)
{
    with_nodes(fixture, NULL, 0);

    assert_int_equal(fixture_rename(fixture, "/p", "/q", FIXTURE_RENAME), ERR_OK);
    fixture->now_ns += 11 * MINUTE_NS;
    assert_int_equal(make(fixture, "/p", NODE_FILE, "", NULL, 0), ERR_OK);
    assert_int_equal(write_as_client(fixture, "/p"), ERR_ACCESS);
    assert_int_equal(fixture_rename(fixture, "/q", "/r", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/r", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(make(fixture, "/q", NODE_FILE, "", NULL, 0), ERR_OK);
    assert_int_equal(write_as_client(fixture, "/q"), ERR_ACCESS);
}

static bool has_left_rows(const struct tree_fixture *fixture)
{
    const struct omap_entry *entry = omap_seek(fixture->rows, "B", 1);

    while (entry != NULL && entry->key[0] == 'B' && entry->deleted) {
        entry = omap_next(fixture->rows, entry);
    }
    return entry != NULL && entry->key[0] == 'B';
}

/* Else a program that takes nodes out of a queue would fill the tree with them. */
TEST_F(nothing_is_kept_of_a_node_that_is_gone)
{
    with_nodes(fixture, NULL, 0);

    assert_int_equal(fixture_rename(fixture, "/p", "/q", FIXTURE_RENAME), ERR_OK);
    assert_true(has_left_rows(fixture));
    assert_int_equal(fixture_rename(fixture, "/q", "/p", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_link(fixture, "/p", "/r"), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/p", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/r", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
    assert_false(has_left_rows(fixture));
}

/* Older replicas neither inherit nor record former names. */
TEST_F(below_its_level_nothing_is_inherited)
{
    assert_int_equal(fixture_raise(fixture, FEATURE_INHERIT - 1), ERR_OK);
    become_client(fixture);
    assert_int_equal(make(fixture, "/p", NODE_PLAIN, "old", NULL, 0), ERR_OK);
    become_mount(fixture);
    assert_int_equal(make(fixture, "/new", NODE_FILE, "new", NULL, 0), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/new", "/p", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(write_as_client(fixture, "/p"), ERR_ACCESS);
    assert_false(has_left_rows(fixture));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the tree: the access that mode bits give to untrusted identities.
 */
#include "common/version.h"
#include "tests/lib/messages.h"
#include "tests/lib/test.h"
#include "tests/lib/tree_fixture.h"

enum {
    ALICE = 1001,
    BOB = 1002,
    STAFF = 50
};

static void make(struct tree_fixture *fixture, const char *path, enum node_kind kind, uint32_t mode,
                 uint32_t uid)
{
    Wire__CreateOp *create =
        CREATE_OP(.kind = (Wire__Kind)kind, .mode = mode, .uid = uid, .gid = uid);
    fixture_become_trusted(fixture);
    assert_int_equal(fixture_create_with(fixture, path, create), ERR_OK);
}

static void alice(struct tree_fixture *fixture)
{
    fixture_become(fixture, ALICE, ALICE);
}

static void bob(struct tree_fixture *fixture)
{
    fixture_become(fixture, BOB, BOB);
}

static enum err read_data(struct tree_fixture *fixture, const char *path)
{
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct tree_identity who = fixture_reader(fixture);
    struct buffer data = {0};
    struct node_attr attr;
    enum err err = tree_read(fixture->tree, &at, &who, 0, 100, &attr, &data);

    buffer_done(&data);
    return err;
}

static bool take_none(void *arg, const uint8_t *name, size_t name_len, uint64_t cookie, bool same,
                      const struct node_attr *attr)
{
    (void)arg;
    (void)name;
    (void)name_len;
    (void)cookie;
    (void)same;
    (void)attr;
    return true;
}

static enum err list(struct tree_fixture *fixture, const char *path)
{
    struct tree_address at = {.path = (const uint8_t *)path, .path_len = strlen(path)};
    struct tree_identity who = fixture_reader(fixture);
    struct node_attr attr;
    bool end = false;

    return tree_children(fixture->tree, &at, &who, 0, take_none, NULL, &attr, &end);
}

FIXTURE(struct tree_fixture, fixture_setup, fixture_teardown);

TEST_F(a_new_node_belongs_to_its_creator_whatever_the_request_says)
{
    make(fixture, "/pub", NODE_DIR, 0777, 0);
    alice(fixture);
    Wire__CreateOp *create =
        CREATE_OP(.kind = WIRE__KIND__KIND_FILE, .mode = 0644, .uid = 0, .gid = 0);
    assert_int_equal(fixture_create_with(fixture, "/pub/f", create), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/pub/f").uid, ALICE);
    assert_int_equal(fixture_attr(fixture, "/pub/f").gid, ALICE);
}

TEST_F(search_permission_is_needed_along_the_path)
{
    struct tree_address at;
    struct tree_identity who;
    struct node_attr attr;

    make(fixture, "/priv", NODE_DIR, 0700, ALICE);
    make(fixture, "/priv/sub", NODE_DIR, 0777, ALICE);
    make(fixture, "/priv/sub/f", NODE_FILE, 0666, ALICE);
    alice(fixture);
    assert_int_equal(fixture_lookup(fixture, "/priv/sub/f", &attr), ERR_OK);
    bob(fixture);
    assert_int_equal(fixture_lookup(fixture, "/priv", &attr), ERR_OK);
    assert_int_equal(fixture_lookup(fixture, "/priv/sub/f", &attr), ERR_ACCESS);
    assert_int_equal(fixture_write(fixture, "/priv/sub/f", "x"), ERR_ACCESS);
    assert_int_equal(fixture_create(fixture, "/priv/sub/g", NODE_FILE, NULL), ERR_ACCESS);
    /* Inos are easy to guess, so they must not bypass a closed directory. */
    who = fixture_reader(fixture);
    at = (struct tree_address){.ino = fixture_attr(fixture, "/priv/sub/f").ino};
    assert_int_equal(tree_lookup(fixture->tree, &at, &who, &attr, NULL), ERR_ACCESS);
    at = (struct tree_address){
        .ino = fixture_attr(fixture, "/priv/sub").ino, .name = (const uint8_t *)"f", .name_len = 1};
    assert_int_equal(tree_lookup(fixture->tree, &at, &who, &attr, NULL), ERR_ACCESS);
}

TEST_F(names_change_with_write_permission_on_the_directory)
{
    make(fixture, "/d", NODE_DIR, 0755, ALICE);
    make(fixture, "/d/f", NODE_FILE, 0666, BOB);
    bob(fixture);
    assert_int_equal(fixture_create(fixture, "/d/g", NODE_FILE, NULL), ERR_ACCESS);
    assert_int_equal(fixture_create(fixture, "/d/f", NODE_FILE, NULL), ERR_EXISTS);
    assert_int_equal(fixture_remove(fixture, "/d/f", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_ACCESS);
    assert_int_equal(fixture_rename(fixture, "/d/f", "/d/g", FIXTURE_RENAME), ERR_ACCESS);
    alice(fixture);
    assert_int_equal(fixture_create(fixture, "/d/g", NODE_FILE, NULL), ERR_OK);
    assert_int_equal(fixture_rename(fixture, "/d/f", "/d/h", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/d/h", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
}

TEST_F(sticky_directory_protects_the_nodes_of_others)
{
    make(fixture, "/tmp", NODE_DIR, 01777, 0);
    make(fixture, "/tmp/a", NODE_FILE, 0666, ALICE);
    make(fixture, "/tmp/b", NODE_FILE, 0666, BOB);
    bob(fixture);
    assert_int_equal(fixture_remove(fixture, "/tmp/a", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_PERM);
    assert_int_equal(fixture_rename(fixture, "/tmp/a", "/tmp/c", FIXTURE_RENAME), ERR_PERM);
    assert_int_equal(fixture_rename(fixture, "/tmp/b", "/tmp/a", FIXTURE_RENAME), ERR_PERM);
    assert_int_equal(fixture_rename(fixture, "/tmp/b", "/tmp/a", FIXTURE_EXCHANGE), ERR_PERM);
    assert_int_equal(fixture_rename(fixture, "/tmp/b", "/tmp/c", FIXTURE_RENAME), ERR_OK);
    assert_int_equal(fixture_remove(fixture, "/tmp/c", WIRE__REMOVE_WHAT__REMOVE_ANY), ERR_OK);
}

TEST_F(a_directory_of_another_user_cannot_be_moved_to_another_parent)
{
    make(fixture, "/x", NODE_DIR, 0777, 0);
    make(fixture, "/y", NODE_DIR, 0777, 0);
    make(fixture, "/x/d", NODE_DIR, 0755, ALICE);
    bob(fixture);
    assert_int_equal(fixture_rename(fixture, "/x/d", "/y/d", FIXTURE_RENAME), ERR_ACCESS);
    assert_int_equal(fixture_rename(fixture, "/x/d", "/x/e", FIXTURE_RENAME), ERR_OK);
}

TEST_F(data_needs_read_and_write_permission)
{
    make(fixture, "/f", NODE_FILE, 0640, ALICE);
    bob(fixture);
    assert_int_equal(read_data(fixture, "/f"), ERR_ACCESS);
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_ACCESS);
    fixture_become(fixture, BOB, ALICE); /* in the group: may read */
    assert_int_equal(read_data(fixture, "/f"), ERR_OK);
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_ACCESS);
    alice(fixture);
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_OK);
}

TEST_F(the_owner_is_checked_against_the_owner_bits_only)
{
    make(fixture, "/f", NODE_FILE, 0066, ALICE);
    alice(fixture);
    assert_int_equal(read_data(fixture, "/f"), ERR_ACCESS);
    bob(fixture);
    assert_int_equal(read_data(fixture, "/f"), ERR_OK);
}

/* git and `cp -p` make such files, and a mount writes their content after creating them. */
TEST_F(an_owner_with_the_file_open_in_a_mount_writes_it_whatever_its_mode)
{
    const uint32_t levels[] = {FEATURE_POSIX - 1, FEATURE_POSIX};

    for (size_t i = 0; i < 2; i++) {
        const char *path = i == 0 ? "/old" : "/new";
        Wire__WriteOp write = WIRE__WRITE_OP__INIT;
        write.keeps_face = true; /* as in the writes of mounts */
        (void)fixture_raise(fixture, levels[i]);
        make(fixture, path, NODE_FILE, 0444, ALICE);
        alice(fixture);
        assert_int_equal(fixture_write_with(fixture, path, &write), i == 0 ? ERR_ACCESS : ERR_OK);
        write.keeps_face = false;
        assert_int_equal(fixture_write_with(fixture, path, &write), ERR_ACCESS);
        write.keeps_face = true;
        bob(fixture);
        assert_int_equal(fixture_write_with(fixture, path, &write), ERR_ACCESS);
    }
}

TEST_F(uid_zero_is_no_root_unless_trusted)
{
    make(fixture, "/f", NODE_FILE, 0600, ALICE);
    fixture_become(fixture, 0, 0);
    assert_int_equal(read_data(fixture, "/f"), ERR_ACCESS);
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_ACCESS);
    assert_int_equal(fixture_create(fixture, "/dev", NODE_BLOCK_DEVICE, NULL), ERR_PERM);
}

TEST_F(listing_needs_read_permission)
{
    make(fixture, "/d", NODE_DIR, 0711, ALICE);
    bob(fixture);
    assert_int_equal(list(fixture, "/d"), ERR_ACCESS);
    alice(fixture);
    assert_int_equal(list(fixture, "/d"), ERR_OK);
}

TEST_F(target_of_a_symlink_may_be_read_by_all)
{
    fixture_become_trusted(fixture);
    assert_int_equal(fixture_create(fixture, "/l", NODE_SYMLINK, "target"), ERR_OK);
    bob(fixture);
    assert_int_equal(read_data(fixture, "/l"), ERR_OK);
}

TEST_F(chmod_and_chown_are_for_the_owner)
{
    uint32_t groups[] = {STAFF};

    make(fixture, "/f", NODE_FILE, 0666, ALICE);
    Wire__SetattrOp *mode = SETATTR_OP(.set_mode = true, .mode = 0600);
    Wire__SetattrOp *uid = SETATTR_OP(.set_uid = true, .uid = BOB);
    Wire__SetattrOp *gid = SETATTR_OP(.set_gid = true, .gid = STAFF);
    bob(fixture);
    assert_int_equal(fixture_setattr(fixture, "/f", mode), ERR_PERM);
    alice(fixture);
    assert_int_equal(fixture_setattr(fixture, "/f", mode), ERR_OK);
    assert_int_equal(fixture_setattr(fixture, "/f", uid), ERR_PERM);
    assert_int_equal(fixture_setattr(fixture, "/f", gid), ERR_PERM);
    fixture->identity.groups = groups;
    fixture->identity.n_groups = 1;
    assert_int_equal(fixture_setattr(fixture, "/f", gid), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").gid, STAFF);
    fixture->identity.groups = NULL;
    fixture->identity.n_groups = 0;
}

TEST_F(rights_that_yield_keep_the_changes_of_others)
{
    Wire__SetattrOp older = WIRE__SETATTR_OP__INIT;

    assert_int_equal(fixture_raise(fixture, FEATURE_RIGHTS), ERR_OK);
    make(fixture, "/f", NODE_FILE, 0640, 0);
    Wire__Rights *known = WIRE(Rights, rights, .mode = 0640);
    older.set_mode = older.set_uid = older.set_gid = true;
    older.mode = 0644;
    older.uid = 7;
    older.yields = known;
    Wire__SetattrOp *newer = SETATTR_OP(.set_mode = true, .mode = 04600);
    assert_int_equal(fixture_setattr(fixture, "/f", newer), ERR_OK);
    older.uid = 0;
    assert_int_equal(fixture_setattr(fixture, "/f", &older), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 04600); /* The owner has not changed. */
    older.uid = 7;
    assert_int_equal(fixture_setattr(fixture, "/f", &older), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0600);
    assert_int_equal(fixture_attr(fixture, "/f").uid, 7);
    known->mode = 0600;
    older.uid = 8;
    assert_int_equal(fixture_setattr(fixture, "/f", &older), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0644);
    assert_int_equal(fixture_attr(fixture, "/f").uid, 7);
}

TEST_F(setgid_is_only_set_by_members_of_the_group)
{
    make(fixture, "/f", NODE_FILE, 0644, ALICE);
    Wire__SetattrOp *mode = SETATTR_OP(.set_mode = true, .mode = 06755);
    fixture_become(fixture, ALICE, BOB);
    assert_int_equal(fixture_setattr(fixture, "/f", mode), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 04755);
    alice(fixture);
    assert_int_equal(fixture_setattr(fixture, "/f", mode), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 06755);
    /* A write clears both bits, whether it asks for that or not. */
    assert_int_equal(fixture_write(fixture, "/f", "x"), ERR_OK);
    assert_int_equal(fixture_attr(fixture, "/f").mode, 0755);
}

TEST_F(writers_may_touch_but_not_set_times)
{
    make(fixture, "/w", NODE_FILE, 0666, ALICE);
    make(fixture, "/r", NODE_FILE, 0644, ALICE);
    Wire__SetattrOp *now = SETATTR_OP(.set_mtime = true, .mtime_now = true);
    Wire__SetattrOp *then = SETATTR_OP(.set_mtime = true, .mtime_ns = 1);
    bob(fixture);
    assert_int_equal(fixture_setattr(fixture, "/w", now), ERR_OK);
    assert_int_equal(fixture_setattr(fixture, "/w", then), ERR_PERM);
    assert_int_equal(fixture_setattr(fixture, "/r", now), ERR_ACCESS);
    alice(fixture);
    assert_int_equal(fixture_setattr(fixture, "/r", then), ERR_OK);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Mode bits decide what untrusted users may do in the tree.
 */
#include "tests/lib/tree_steps.h"

enum {
    ALICE = 1001,
    BOB = 1002,
    STAFF = 50
};

TREE_FIXTURE(NULL);

static void make_owned(const char *path, enum node_kind kind, uint32_t mode, uint32_t uid)
{
    become_trusted();
    make_with(path, kind, .mode = mode, .uid = uid, .gid = uid);
}

TEST_F(a_new_node_belongs_to_its_creator_whatever_the_request_says)
{
    make_owned("/pub", NODE_DIR, 0777, 0);
    become_user(ALICE);
    make_with("/pub/f", NODE_FILE, .mode = 0644, .uid = 0, .gid = 0);
    expect_attr("/pub/f", .uid == ALICE, .gid == ALICE);
}

TEST_F(a_user_needs_search_permission_along_the_path)
{
    make_owned("/priv", NODE_DIR, 0700, ALICE);
    make_owned("/priv/sub", NODE_DIR, 0777, ALICE);
    make_owned("/priv/sub/f", NODE_FILE, 0666, ALICE);
    become_user(ALICE);
    assert_ok(lookup("/priv/sub/f"));

    become_user(BOB);
    assert_ok(lookup("/priv"));
    assert_err(lookup("/priv/sub/f"), ERR_ACCESS);
    assert_err(write_text("/priv/sub/f", "x"), ERR_ACCESS);
    assert_err(create_node("/priv/sub/g", NODE_FILE, NULL), ERR_ACCESS);
    /* Inos are easy to guess, so they must not bypass a closed directory. */
    assert_err(lookup_at(.ino = attr_of("/priv/sub/f").ino), ERR_ACCESS);
    assert_err(lookup_at(BY_NAME(attr_of("/priv/sub").ino, "f")), ERR_ACCESS);
}

TEST_F(changing_a_name_needs_write_permission_on_the_directory)
{
    make_owned("/d", NODE_DIR, 0755, ALICE);
    make_owned("/d/f", NODE_FILE, 0666, BOB);
    become_user(BOB);
    assert_err(create_node("/d/g", NODE_FILE, NULL), ERR_ACCESS);
    assert_err(create_node("/d/f", NODE_FILE, NULL), ERR_EXISTS);
    assert_err(remove_node("/d/f"), ERR_ACCESS);
    assert_err(rename_node("/d/f", "/d/g"), ERR_ACCESS);

    become_user(ALICE);
    make_file("/d/g", NULL);
    assert_ok(rename_node("/d/f", "/d/h"));
    assert_ok(remove_node("/d/h"));
}

TEST_F(a_sticky_directory_protects_the_nodes_of_other_users)
{
    make_owned("/tmp", NODE_DIR, 01777, 0);
    make_owned("/tmp/a", NODE_FILE, 0666, ALICE);
    make_owned("/tmp/b", NODE_FILE, 0666, BOB);
    become_user(BOB);
    assert_err(remove_node("/tmp/a"), ERR_PERM);
    assert_err(rename_node("/tmp/a", "/tmp/c"), ERR_PERM);
    assert_err(rename_node("/tmp/b", "/tmp/a"), ERR_PERM);
    assert_err(exchange("/tmp/b", "/tmp/a"), ERR_PERM);
    assert_ok(rename_node("/tmp/b", "/tmp/c"));
    assert_ok(remove_node("/tmp/c"));
}

TEST_F(a_directory_of_another_user_cannot_be_moved_to_another_parent)
{
    make_owned("/x", NODE_DIR, 0777, 0);
    make_owned("/y", NODE_DIR, 0777, 0);
    make_owned("/x/d", NODE_DIR, 0755, ALICE);
    become_user(BOB);
    assert_err(rename_node("/x/d", "/y/d"), ERR_ACCESS);
    assert_ok(rename_node("/x/d", "/x/e"));
}

TEST_F(reading_and_writing_data_need_their_permissions)
{
    make_owned("/f", NODE_FILE, 0640, ALICE);
    become_user(BOB);
    assert_err(read_node("/f"), ERR_ACCESS);
    assert_err(write_text("/f", "x"), ERR_ACCESS);
    fixture_become(tested, BOB, /* gid */ ALICE);
    assert_ok(read_node("/f"));
    assert_err(write_text("/f", "x"), ERR_ACCESS);
    become_user(ALICE);
    assert_ok(write_text("/f", "x"));
}

TEST_F(the_owner_is_checked_against_the_owner_bits_only)
{
    make_owned("/f", NODE_FILE, 0066, ALICE);
    become_user(ALICE);
    assert_err(read_node("/f"), ERR_ACCESS);
    become_user(BOB);
    assert_ok(read_node("/f"));
}

/* git and `cp -p` create read-only files and write them afterwards. The tree recognises a write from a mount by
 * `keeps_face`, which only mounts set. */
TEST_F(an_owner_with_the_file_open_in_a_mount_writes_it_whatever_its_mode)
{
    for (uint32_t level = FEATURE_POSIX - 1; level <= FEATURE_POSIX; level++) {
        start_tree(level);
        make_owned("/f", NODE_FILE, 0444, ALICE);
        become_user(ALICE);
        assert_err(write_with("/f", .keeps_face = true),
                   level < FEATURE_POSIX ? ERR_ACCESS : ERR_OK);
        assert_err(write_with("/f", .keeps_face = false), ERR_ACCESS);
        become_user(BOB);
        assert_err(write_with("/f", .keeps_face = true), ERR_ACCESS);
    }
}

TEST_F(an_untrusted_uid_zero_has_no_privileges)
{
    make_owned("/f", NODE_FILE, 0600, ALICE);
    become_user(0);
    assert_err(read_node("/f"), ERR_ACCESS);
    assert_err(write_text("/f", "x"), ERR_ACCESS);
    assert_err(create_node("/dev", NODE_BLOCK_DEVICE, NULL), ERR_PERM);
}

/* Lists a directory, which must be empty because no callback for its children is passed. */
static enum err list(const char *path)
{
    bool end = false;

    return tree_children(TREE, ADDRESS(BY_PATH(path)), current_reader(), 0, NULL, NULL,
                         &last_read.attr, &end);
}

TEST_F(listing_needs_read_permission)
{
    make_owned("/d", NODE_DIR, 0711, ALICE);
    become_user(BOB);
    assert_err(list("/d"), ERR_ACCESS);
    become_user(ALICE);
    assert_ok(list("/d"));
}

TEST_F(every_user_may_read_the_target_of_a_symlink)
{
    make_node("/l", NODE_SYMLINK, "target");
    become_user(BOB);
    assert_ok(read_node("/l"));
}

TEST_F(only_the_owner_may_change_the_mode_and_the_group)
{
    static uint32_t groups[] = {STAFF};

    make_owned("/f", NODE_FILE, 0666, ALICE);
    become_user(BOB);
    assert_err(set_attr("/f", .set_mode = true, .mode = 0600), ERR_PERM);
    become_user(ALICE);
    change_mode("/f", 0600);
    assert_err(set_attr("/f", .set_uid = true, .uid = BOB), ERR_PERM);
    assert_err(set_attr("/f", .set_gid = true, .gid = STAFF), ERR_PERM);

    tested->identity.groups = groups;
    tested->identity.n_groups = 1;
    assert_ok(set_attr("/f", .set_gid = true, .gid = STAFF));
    expect_attr("/f", .gid == STAFF);
}

/* Sets the mode 0644 and this owner, as a mount does that last saw the owner 0 and `known_mode`. */
static enum err set_delayed_permissions(uint32_t uid, uint32_t known_mode)
{
    return set_attr("/f", .set_mode = true, .set_uid = true, .set_gid = true, .mode = 0644,
                    .uid = uid, .yields = WIRE(Permissions, permissions, .mode = known_mode));
}

TEST_F(a_delayed_change_of_mode_or_owner_yields_to_newer_changes)
{
    make_owned("/f", NODE_FILE, 0640, 0);
    change_mode("/f", 04600);
    assert_ok(set_delayed_permissions(0, 0640));
    expect_attr("/f", .mode == 04600); /* The owner has not changed, so the setuid bit stays. */
    assert_ok(set_delayed_permissions(7, 0640));
    expect_attr("/f", .mode == 0600, .uid == 7);
    assert_ok(set_delayed_permissions(8, 0600));
    expect_attr("/f", .mode == 0644, .uid == 7);
}

TEST_F(only_members_of_the_group_set_the_setgid_bit)
{
    make_owned("/f", NODE_FILE, 0644, ALICE);
    fixture_become(tested, ALICE, /* gid */ BOB);
    change_mode("/f", 06755);
    expect_attr("/f", .mode == 04755);
    become_user(ALICE);
    change_mode("/f", 06755);
    expect_attr("/f", .mode == 06755);

    /* A user's write clears both bits, whether it asks for that or not. */
    assert_ok(write_text("/f", "x"));
    expect_attr("/f", .mode == 0755);
}

TEST_F(a_user_with_write_permission_may_set_times_only_to_now)
{
    make_owned("/w", NODE_FILE, 0666, ALICE);
    make_owned("/r", NODE_FILE, 0644, ALICE);
    become_user(BOB);
    assert_ok(set_attr("/w", .set_mtime = true, .mtime_now = true));
    assert_err(set_attr("/w", .set_mtime = true, .mtime_ns = 1), ERR_PERM);
    assert_err(set_attr("/r", .set_mtime = true, .mtime_now = true), ERR_ACCESS);
    become_user(ALICE);
    assert_ok(set_attr("/r", .set_mtime = true, .mtime_ns = 1));
}

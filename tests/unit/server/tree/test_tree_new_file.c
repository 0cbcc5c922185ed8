/* SPDX-License-Identifier: Apache-2.0
 *
 * A new file either arrives whole, with content and attributes, or is unfinished until its first content arrives.
 */
#include "tests/lib/tree_steps.h"

#define NOWHERE WIRE(Address, address, )

TREE_FIXTURE(NULL);

/* Creates a file with the data "text", as link(2) does for a file that was opened without a name. */
static enum err create_whole(const char *path, const char *xattr_name)
{
    Wire__XattrOp *xattr =
        XATTR_OP(.at = NOWHERE, .name = wire_text(xattr_name), .value = wire_text("v"));
    Wire__WriteOp *content = WRITE_OP(.at = NOWHERE, .truncate = true, .append = wire_text("text"),
                                      .set_mtime = true, .mtime_ns = 77);

    return create_with(path, NODE_FILE, .mode = 0444, .uid = 1000, .gid = 1000, .content = content,
                       .xattrs = &xattr, .n_xattrs = 1);
}

TEST_F(a_file_gets_its_first_name_together_with_content_and_attributes)
{
    assert_ok(create_whole("/whole", "user.a"));
    expect_result(.created, .has_parent_attr, .attr.data_bytes == 4);
    expect_data("/whole", "text");
    expect_attr("/whole", .mode == 0444, .gid == 1000, .mtime_ns == 77, .has_xattrs);
}

TEST_F(uploaded_parts_can_be_the_first_content)
{
    Wire__WriteOp *content = WRITE_OP(.at = NOWHERE, .upload = 7, .upload_parts = 2);

    assert_ok(upload_with(7, 0, .append = wire_text("first ")));
    assert_ok(upload_with(7, 1, .append = wire_text("second")));
    make_with("/staged", NODE_FILE, .content = content);
    expect_data("/staged", "first second");
    assert_err(create_with("/again", NODE_FILE, .content = content), ERR_STAGE_LOST);
}

TEST_F(a_file_that_cannot_be_made_whole_is_not_made)
{
    assert_err(create_whole("/whole", "other.a"), ERR_MALFORMED);
    expect_result(.change_count == 0, .created == false, .has_attr == false);
    expect_missing("/whole");

    make_file("/f", "0123456789");
    assert_err(create_whole("/f", "user.a"), ERR_EXISTS);
    expect_data("/f", "0123456789");
    become_user(1000);
    assert_err(create_node("/mine", NODE_DIR, ""), ERR_ACCESS);
}

/* ---- unfinished files ---- */

static enum err create_unfinished(enum node_kind kind)
{
    raise_level(FEATURE_NEW_FILES);
    return create_with("/f", kind, .mode = 0600, .unfinished = true);
}

/* Makes the unfinished file /f, and sets its mode to the value that it already has. */
static void make_and_chmod(void)
{
    assert_ok(create_unfinished(NODE_FILE));
    change_mode("/f", 0600);
}

/* Applies the mode and group that the file's creator has set, which arrive with the content. */
static enum err set_delayed_permissions(bool none_set)
{
    return set_attr("/f", .set_mode = true, .mode = 0644, .set_gid = true, .gid = 7,
                    .yields = WIRE(Permissions, permissions, .mode = 0600, .none_set = none_set));
}

TEST_F(the_first_content_finishes_a_file)
{
    make_and_chmod();
    reopen();
    expect_attr("/f", .unfinished, .children == 0);
    assert_ok(write_text("/f", "text"));
    expect_attr("/f", .unfinished == false, .permissions_set == 0);
}

TEST_AT_LEVEL(finishing_changes_no_version_and_no_time, FEATURE_POSIX)
{
    assert_ok(create_unfinished(NODE_FILE));
    int64_t ctime_ns = attr_of("/f").ctime_ns;
    assert_ok(set_attr("/f", .finishes = true));
    assert_true(RESULT.changes[0].only_finished);
    expect_attr("/f", .unfinished == false, .version == 0, .aversion == 0, .ctime_ns == ctime_ns);
}

TEST_AT_LEVEL(a_file_stays_open_until_its_close_or_a_whole_write, FEATURE_POSIX)
{
    make_and_chmod();
    raise_level(FEATURE_OPEN_FILES);
    assert_ok(write_with("/f", .append = wire_text("part"), .stays_open = true));
    reopen();
    assert_ok(set_attr("/f", .finishes = true, .closes = true, .set_mtime = true)); /* touch(1) */
    expect_attr("/f", .stays_open, .permissions_set == 0);
    assert_ok(set_attr("/f", .finishes = true, .closes = true));
    expect_attr("/f", .stays_open == false, .version == 1);
    assert_ok(write_with("/f", .append = wire_text("part"), .stays_open = true));
    assert_ok(write_text("/f", "whole"));
    expect_attr("/f", .stays_open == false);
}

TEST_AT_LEVEL(a_directory_cannot_be_unfinished, FEATURE_POSIX)
{
    assert_err(create_unfinished(NODE_DIR), ERR_MALFORMED);
}

TEST_F(another_user_cannot_finish_a_file)
{
    make_and_chmod();
    become_user(1000);
    assert_err(set_attr("/f", .finishes = true), ERR_ACCESS);
}

TEST_F(a_chmod_to_the_same_mode_overrides_the_delayed_mode_of_the_creator)
{
    make_and_chmod();
    assert_ok(set_delayed_permissions(/* none_set */ true));
    expect_attr("/f", .mode == 0600, .gid == 7);
}

/* An older mount does not send `none_set`. If the mode still has the value that this mount saw, the mount may have set
 * it itself, so the delayed mode applies. */
TEST_AT_LEVEL(the_delayed_mode_of_an_older_mount_yields_only_to_another_value, FEATURE_POSIX)
{
    make_and_chmod();
    assert_ok(set_delayed_permissions(/* none_set */ false));
    expect_attr("/f", .mode == 0644);
}

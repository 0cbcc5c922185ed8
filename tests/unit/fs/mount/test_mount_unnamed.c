/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/publish/unnamed: a file without a name stays in the mount, and is published whole when it gets a name.
 */
#include "fs/mount/publish/unnamed.h"

#include "tests/lib/mount_fixture.h"

static uint64_t nodeid;

static int setup(void **state)
{
    (void)mount_setup_empty(state);
    Wire__Attr *attr = WIRE(Attr, attr, .kind = WIRE__KIND__KIND_FILE, .parent = 1, .mode = 0640);
    assert_int_equal(unnamed_new(mount, attr, &file), ERR_OK);
    nodeid = inode_nodeid(mount, file->ino, FACE_FILE);
    inode_add_lookup(file, nodeid);
    return 0;
}

FIXTURE(void, setup, mount_teardown);

static void append(const char *text)
{
    assert_int_equal(publish_append(mount, file, text, strlen(text)), ERR_OK);
}

static void link_as(const char *name)
{
    unnamed_name(file, 1, name, strlen(name));
    assert_non_null(file_publish("link"));
}

/* Answers the oldest call with success. The file is now FILE_INO and has this length. */
static void commit(size_t len)
{
    answer_ok("", .zxid = 5, .grant = 2, .attr = ATTR(FILE, FILE_INO, 5, .data_bytes = len));
}

TEST_F(nothing_is_published_before_the_file_has_a_name)
{
    append("text");
    assert_true(unnamed_is(file));
    assert_null(file_publish("close"));
    assert_false(publish_all(mount));
    expect_events("");
    file_expect("text");
}

TEST_F(name_and_content_are_published_in_one_entry)
{
    append("text");
    assert_int_equal(unnamed_set_xattr(file, "user.a", "1", 1), ERR_OK);
    link_as("f");
    expect_events("create");
    assert_int_equal(unnamed_set_xattr(file, "user.a", "2", 1), ERR_BUSY);
    commit(4);
    expect_events("link -> OK");
    assert_false(unnamed_is(file));
    assert_false(file->gone);
    assert_int_equal(file->ino, FILE_INO);
    assert_null(file->publish);
    file_expect("text");
}

TEST_F(the_kernel_keeps_the_old_nodeid_of_the_file)
{
    enum face face = FACE_DIR;
    link_as("f");
    commit(0);
    assert_ptr_equal(inode_of_nodeid(mount, nodeid, &face), file);
    assert_int_equal(kinode_choose(mount, file, FOR_ANYTHING)->nodeid, FILE_NODEID);
    inode_forget(mount, nodeid, 1);
    assert_null(inode_find(mount, FILE_INO));
}

TEST_F(a_refused_name_leaves_the_file_as_it_was)
{
    append("one");
    link_as("taken");
    append(" two");
    answer_error("create", ERR_EXISTS);
    expect_events("create; link -> EXISTS");
    assert_true(unnamed_is(file));
    file_expect("one two");
    assert_int_equal(mount->publishes->patch_bytes, strlen("one two"));
    assert_false(publish_now(file, NULL));
    link_as("free");
    commit(7);
    expect_events("create; link -> OK");
    file_expect("one two");
}

TEST_F(writes_during_the_link_follow_it)
{
    append("one");
    link_as("f");
    append(" two");
    expect_events("create");
    commit(3);
    expect_events("write + two; link -> OK");
    file_expect("one two");
    commit(7);
}

TEST_F(a_file_without_a_name_is_freed_when_the_kernel_forgets_it)
{
    uint64_t ino = file->ino;
    append("text");
    inode_forget(mount, nodeid, 1);
    unnamed_forgotten(mount, nodeid);
    assert_null(inode_find(mount, ino));
    assert_int_equal(mount->publishes->patch_bytes, 0);
    assert_int_equal(mount->publishes->lost_closes, 0);
}

/* After a reconnect, a lookup may find the new node before the answer to the link arrives. */
TEST_F(a_node_that_is_known_already_is_another_file)
{
    append("text");
    link_as("f");
    (void)fixture_file(FILE_INO, 5);
    commit(4);
    expect_events("create; link -> TIMEOUT");
    assert_true(unnamed_is(file));
    file_expect("text");
}

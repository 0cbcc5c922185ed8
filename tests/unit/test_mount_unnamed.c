/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/unnamed: a file without a name stays in the mount, and is published whole when it gets a name.
 */
#include "fs/mount/files/unnamed.h"

#include <fcntl.h>

#include "fs/mount/files/publish.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define NODE_INO 9u

static struct mount_fixture env;
static struct mount *mount;
static struct inode *file;
static uint64_t nodeid;
static struct publish_waiter waiter;
static size_t told;
static enum err told_err;

static void on_done(struct publish_waiter *done, enum err err)
{
    (void)done;
    told++;
    told_err = err;
}

static int setup(void **state)
{
    (void)state;
    Wire__Attr attr = fixture_attr(0, WIRE__KIND__KIND_FILE, 0);
    mount_fixture_open(&env);
    mount = &env.mount;
    attr.mode = 0640;
    assert_int_equal(unnamed_new(mount, &attr, &file), ERR_OK);
    nodeid = inode_nodeid(mount, file->ino, FACE_FILE);
    inode_add_lookup(file, nodeid);
    waiter = (struct publish_waiter){.done = on_done};
    told = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    mount_fixture_close(&env);
    return 0;
}

FIXTURE(void, setup, teardown);

static void write_text(const char *text)
{
    assert_int_equal(publish_append(mount, file, text, strlen(text)), ERR_OK);
}

static void expect_text(const char *text)
{
    struct content *content = publish_content(file);
    assert_non_null(content);
    assert_int_equal(content->len, strlen(text));
    assert_memory_equal(content->data, text, strlen(text));
    content_unref(content);
}

static void name_it(const char *name)
{
    unnamed_name(file, 1, name, strlen(name));
    assert_true(publish_now(file, &waiter));
}

/* Answers call `index`: the replica has created the node. */
static void answer_made(size_t index, uint64_t ino, size_t len)
{
    Wire__Attr attr = fixture_attr(ino, WIRE__KIND__KIND_FILE, 5);
    attr.data_bytes = len;
    fixture_answer(&env, index, ERR_OK, WIRE(Answer, answer, .zxid = 5, .attr = &attr, .grant = 2));
}

TEST_F(nothing_is_published_before_the_file_has_a_name)
{
    write_text("text");
    assert_true(unnamed_is(file));
    assert_false(publish_now(file, &waiter));
    assert_false(publish_all(mount));
    assert_int_equal(env.call_count, 0);
    expect_text("text");
}

TEST_F(name_and_content_are_published_in_one_entry)
{
    write_text("text");
    assert_int_equal(unnamed_set_xattr(file, "user.a", "1", 1), ERR_OK);
    name_it("f");
    assert_int_equal(env.call_count, 1);
    assert_int_equal(env.call[0].op, WIRE__OP__BODY_CREATE);
    assert_int_equal(unnamed_set_xattr(file, "user.a", "2", 1), ERR_BUSY);
    answer_made(0, NODE_INO, 4);
    assert_int_equal(told, 1);
    assert_int_equal(told_err, ERR_OK);
    assert_false(unnamed_is(file));
    assert_false(file->gone);
    assert_int_equal(file->ino, NODE_INO);
    assert_null(file->publish);
    expect_text("text");
}

TEST_F(the_kernel_keeps_the_old_nodeid_of_the_file)
{
    enum face face = FACE_DIR;
    name_it("f");
    answer_made(0, NODE_INO, 0);
    assert_ptr_equal(inode_of_nodeid(mount, nodeid, &face), file);
    assert_int_equal(kinode_choose(mount, file, FOR_ANYTHING)->nodeid, NODE_INO << 1);
    inode_forget(mount, nodeid, 1);
    assert_null(inode_find(mount, NODE_INO));
}

TEST_F(a_refused_name_leaves_the_file_as_it_was)
{
    write_text("one");
    name_it("taken");
    write_text(" two");
    fixture_answer(&env, 0, ERR_EXISTS, NULL);
    assert_int_equal(told_err, ERR_EXISTS);
    assert_true(unnamed_is(file));
    expect_text("one two");
    assert_int_equal(mount->publishes->patch_bytes, strlen("one two"));
    assert_false(publish_now(file, NULL));
    name_it("free");
    assert_int_equal(env.call_count, 2);
    answer_made(1, NODE_INO, 7);
    assert_int_equal(told_err, ERR_OK);
    expect_text("one two");
}

TEST_F(writes_during_the_link_follow_it)
{
    write_text("one");
    name_it("f");
    write_text(" two");
    assert_int_equal(env.call_count, 1);
    answer_made(0, NODE_INO, 3);
    assert_int_equal(env.call_count, 2);
    assert_int_equal(env.call[1].op, WIRE__OP__BODY_WRITE);
    assert_int_equal(env.call[1].ino, NODE_INO);
    expect_text("one two");
    answer_made(1, NODE_INO, 7);
}

TEST_F(a_file_without_a_name_is_freed_when_the_kernel_forgets_it)
{
    uint64_t ino = file->ino;
    write_text("text");
    inode_forget(mount, nodeid, 1);
    unnamed_forgotten(mount, nodeid);
    assert_null(inode_find(mount, ino));
    assert_int_equal(mount->publishes->patch_bytes, 0);
    assert_int_equal(mount->publishes->lost_closes, 0);
}

/* After a reconnect a lookup may be faster than the answer. */
TEST_F(a_node_that_is_known_already_is_another_file)
{
    write_text("text");
    name_it("f");
    (void)fixture_held(&env, NODE_INO, WIRE__KIND__KIND_FILE, 5);
    answer_made(0, NODE_INO, 4);
    assert_int_equal(told_err, ERR_TIMEOUT);
    assert_true(unnamed_is(file));
    expect_text("text");
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of fs/mount/files/rights. Owner and mode of a new file are published with its content or not at all. Until
 * then other hosts have no more access than the program has asked for.
 */
#include "fs/mount/files/rights.h"

#include <endian.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/version.h"
#include "fs/mount/changes.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/files/shown.h"
#include "fs/mount/nodes/content.h"
#include "tests/lib/mount_fixture.h"
#include "tests/lib/test.h"

#define FILE_INO 9u

static struct mount_fixture env;
static struct inode *file;
static struct handle *handle;

/* Makes a file as if this program had just created it with this mode and owner. */
static void make_file(uint32_t mode, uint32_t uid)
{
    file = fixture_held(&env, FILE_INO, WIRE__KIND__KIND_FILE, 3);
    file->attr.mode = mode;
    file->attr.uid = uid;
    file->attr.gid = uid;
    content_set(&env.mount, file, content_new(NULL, 0, 3));
    handle = handle_open(&env.mount, file, O_CREAT | O_WRONLY, getpid());
    assert_non_null(handle);
}

static int setup(void **state)
{
    (void)state;
    mount_fixture_open(&env);
    env.status.trusted = true;
    env.mount.feature_level = FEATURE_RIGHTS;
    make_file(0600, 0);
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
    assert_int_equal(publish_write(&env.mount, file, 0, text, strlen(text)), ERR_OK);
    handle_note_write(handle, getpid());
}

static bool wait_with(uint32_t mode, uint32_t uid, uint32_t gid)
{
    const struct rights rights = {.mode = mode, .uid = uid, .gid = gid};
    return rights_defer(&env.mount, file, getpid(), &rights);
}

static void expect_shown(uint32_t mode, uint32_t uid, uint32_t gid)
{
    struct stat stat;
    shown_stat(&env.mount, file, FACE_FILE, &stat);
    assert_int_equal(stat.st_mode, S_IFREG | mode);
    assert_int_equal(stat.st_uid, uid);
    assert_int_equal(stat.st_gid, gid);
}

/* Another host has set mode and owner. */
static void change_elsewhere(uint32_t mode, uint32_t uid)
{
    Wire__Attr attr = file->attr;
    attr.mode = mode;
    attr.uid = uid;
    attr.aversion++;
    attr.azxid++;
    changes_event(&env.mount, WIRE(Event, event, .kind = WIRE__EVENT_KIND__EVENT_ATTR,
                                   .ino = FILE_INO, .parent = attr.parent, .attr = &attr));
}

struct waiting {
    struct publish_waiter waiter;
    size_t count;
    enum err err;
};

static void on_done(struct publish_waiter *waiter, enum err err)
{
    struct waiting *waiting = (struct waiting *)(void *)waiter;
    waiting->count++;
    waiting->err = err;
}

static void publish(struct waiting *waiting)
{
    *waiting = (struct waiting){.waiter.done = on_done};
    assert_true(publish_now(file, &waiting->waiter));
}

TEST_F(rights_and_content_are_one_entry)
{
    struct waiting waiting;
    write_text("text");
    assert_true(wait_with(0600, 1000, 100));
    assert_true(wait_with(0644, 1000, 100));
    expect_shown(0644, 1000, 100);
    assert_int_equal(env.call_count, 0);
    publish(&waiting);
    expect_shown(0644, 1000, 100);
    assert_int_equal(env.call_count, 1);
    const struct fixture_call *call = &env.call[0];
    assert_int_equal(call->op, WIRE__OP__BODY_MULTI);
    assert_int_equal(call->ino, FILE_INO);
    assert_memory_equal(call->range.data, "text", 4);
    assert_true(call->rights.are_set);
    assert_int_equal(call->rights.mode, 0644);
    assert_int_equal(call->rights.uid, 1000);
    assert_int_equal(call->rights.gid, 100);

    Wire__PartResult setattr = WIRE__PART_RESULT__INIT;
    Wire__PartResult write = WIRE__PART_RESULT__INIT;
    Wire__PartResult *parts[] = {&setattr, &write};
    Wire__Attr attr = fixture_attr(FILE_INO, WIRE__KIND__KIND_FILE, 5);
    attr.uid = 1000;
    attr.gid = 100;
    attr.aversion = 1;
    attr.version = 1;
    attr.data_bytes = 4;
    write.attr = &attr;
    fixture_answer(&env, 0, ERR_OK, WIRE(Answer, answer, .zxid = 5, .parts = parts, .n_parts = 2));
    assert_int_equal(waiting.err, ERR_OK);
    assert_null(file->publish);
    assert_int_equal(file->content->mzxid, 5); /* known without a read */
    expect_shown(0644, 1000, 100);
    write_text("more");
    assert_false(wait_with(0666, 1000, 100)); /* Other hosts can already see content. */
}

TEST_F(a_failure_leaves_the_old_rights_and_no_content)
{
    struct waiting waiting;
    write_text("text");
    assert_true(wait_with(0644, 1000, 1000));
    publish(&waiting);
    fixture_answer(&env, 0, ERR_QUOTA, NULL);
    assert_int_equal(waiting.err, ERR_QUOTA);
    expect_shown(0600, 0, 0);
    assert_int_equal(publish_length(file, NULL), 0);
    assert_false(rights_are_deferred(file));
}

/* A program that opens the file on another host meanwhile could later read the content through its descriptor. */
TEST_F(a_change_that_takes_a_right_away_does_not_wait)
{
    static const struct {
        uint32_t made_mode, made_uid, mode, uid, gid;
        bool waits;
    } cases[] = {
        {0600, 0, 0600, 0, 0, true},           {0600, 0, 0400, 0, 0, true},
        {0644, 0, 0600, 0, 0, false},          {0644, 0, 0640, 0, 0, false},
        {0644, 0, 0664, 0, 0, true},           {0644, 0, 0644, 1000, 0, false},
        {0640, 0, 0640, 0, 100, false},        {0600, 0, 0640, 0, 100, true},
        {0600, 0, 0400, 1000, 100, true},      {0600, 1000, 0400, 1000, 1000, false},
        {0600, 1000, 0600, 1001, 1001, false}, {0600, 1000, 0640, 1000, 5, true},
        {0600, 0, 04755, 0, 0, false},         {0600, 0, 02755, 0, 0, false},
        {04600, 0, 0755, 0, 0, false},
    };
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        file->attr.mode = cases[i].made_mode;
        file->attr.uid = cases[i].made_uid;
        file->attr.gid = cases[i].made_uid;
        write_text("text");
        assert_int_equal(wait_with(cases[i].mode, cases[i].uid, cases[i].gid), cases[i].waits);
        publish_abandon(handle);
    }
}

/* The rights in between never take effect: no other host has seen them. */
TEST_F(rights_that_wait_can_be_taken_away_again)
{
    write_text("text");
    assert_true(wait_with(0666, 0, 0));
    assert_true(wait_with(0600, 0, 0));
    expect_shown(0600, 0, 0);
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].op, WIRE__OP__BODY_WRITE);
}

TEST_F(rights_that_another_host_has_set_since_are_kept)
{
    write_text("text");
    assert_true(wait_with(0644, 0, 0));
    change_elsewhere(0400, 0);
    expect_shown(0400, 0, 0);
    assert_false(rights_are_deferred(file));
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].op, WIRE__OP__BODY_WRITE);
}

TEST_F(a_mode_is_not_lost_to_a_new_owner)
{
    write_text("text");
    assert_true(wait_with(0644, 0, 0));
    change_elsewhere(0600, 1000);
    expect_shown(0644, 1000, 0);
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].rights.mode, 0644);
    expect_shown(0644, 1000, 0);
}

/* The rights are sent first, and a later change sets the old mode again. The content must not undo that change. */
TEST_F(rights_that_went_ahead_do_not_come_with_the_content)
{
    struct rights_op op;
    write_text("text");
    assert_true(wait_with(0644, 0, 0));
    rights_send_first(file, NULL, &op);
    assert_int_equal(op.setattr.mode, 0644);
    assert_int_equal(op.setattr.yields->mode, 0600);
    expect_shown(0644, 0, 0);
    change_elsewhere(0600, 0); /* Changes of this host arrive in the same way. */
    expect_shown(0600, 0, 0);
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].op, WIRE__OP__BODY_WRITE);
}

TEST_F(rights_that_could_not_go_ahead_wait_again)
{
    struct rights_op op;
    write_text("text");
    assert_true(wait_with(0644, 0, 0));
    rights_send_first(file, NULL, &op);
    rights_undo_send_first(file);
    assert_true(publish_now(file, NULL));
    assert_int_equal(env.call[0].rights.mode, 0644);
}

TEST_F(only_the_maker_of_a_new_file_that_has_content_can_let_them_wait)
{
    const struct rights rights = {.mode = 0644};
    struct mount *mount = &env.mount;
    assert_false(wait_with(0644, 0, 0)); /* nothing written */
    write_text("text");
    assert_false(rights_defer(mount, file, getppid(), &rights));
    /* Below this level, waiting rights would undo the changes that other hosts make meanwhile. */
    mount->feature_level = FEATURE_RIGHTS - 1;
    assert_false(wait_with(0644, 0, 0));
    mount->feature_level = FEATURE_RIGHTS;
    struct handle *other = handle_open(mount, file, O_RDONLY, getpid());
    assert_false(wait_with(0644, 0, 0));
    handle_close(mount, other);
    env.status.trusted = false; /* The replica decides. */
    assert_false(wait_with(0644, 0, 0));
    env.status.trusted = true;
    env.mount.feature_level = FEATURE_RIGHTS;
    mount->events_missing = true;
    assert_false(wait_with(0644, 0, 0));
    mount->events_missing = false;
    file->attr.has_xattrs = true; /* perhaps an ACL */
    assert_false(wait_with(0644, 0, 0));
    file->attr.has_xattrs = false;
    assert_true(wait_with(0644, 0, 0));
    assert_true(publish_now(file, NULL));
    assert_false(wait_with(0666, 0, 0)); /* The publish is in flight. */
    assert_true(rights_are_deferred(file));
}

TEST_F(a_file_that_is_removed_meanwhile_still_gets_its_rights)
{
    struct waiting waiting;
    write_text("text");
    assert_true(wait_with(0644, 1000, 1000));
    publish(&waiting);
    fixture_answer(&env, 0, ERR_NO_NODE, NULL);
    assert_int_equal(waiting.err, ERR_OK);
    expect_shown(0644, 1000, 1000);
    assert_int_equal(publish_length(file, NULL), 4);
}

TEST_F(an_acl_that_says_no_more_than_a_mode_is_a_mode)
{
    struct rights rights = {.mode = 01600};
    uint8_t acl[] = {2, 0, 0,    0,    1,    0,    6,    0, 0xff, 0xff, 0xff, 0xff, 4,    0,
                     4, 0, 0xff, 0xff, 0xff, 0xff, 0x20, 0, 4,    0,    0xff, 0xff, 0xff, 0xff};
    assert_true(rights_take_acl(&rights, acl, sizeof acl));
    assert_int_equal(rights.mode, 01644);
    assert_false(rights_take_acl(&rights, acl, sizeof acl - 1));
    acl[12] = 2; /* the permissions of a user */
    assert_false(rights_take_acl(&rights, acl, sizeof acl));
}

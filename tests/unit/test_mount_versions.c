/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of kinodes and the versions that readers keep in them.
 */
#include "fs/mount/files/version.h"

#include <fcntl.h>

#include "common/clock.h"
#include "fs/mount/changes.h"
#include "fs/mount/files/shown.h"
#include "fs/mount/files/writer.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/overlay.h"
#include "tests/lib/mount_fixture.h"

static struct handle *reader;

/* Looks up the file's name. */
static struct kinode *look_up(enum purpose purpose)
{
    struct kinode *kinode = kinode_choose(mount, file, purpose);
    struct stat stat;
    inode_add_lookup(file, kinode->nodeid);
    (void)shown_attr(mount, file, kinode->nodeid, &stat);
    (void)kinode_take_name(mount, file, kinode);
    return kinode;
}

static struct handle *open_at(struct kinode *kinode, int flags)
{
    struct handle *handle = file_open(flags, 0);
    assert_int_equal(version_open(mount, handle, kinode, clock_monotonic_ns()), ERR_OK);
    return handle;
}

static int setup(void **state)
{
    (void)mount_setup_tree(state);
    inode_set_name(file, 1, "f", 1);
    file_cache("old");
    reader = open_at(look_up(FOR_ANYTHING), O_RDONLY);
    env.pushed_count = 0;
    return 0;
}

FIXTURE(void, setup, mount_teardown);

/* Simulates that another host writes `text` and that this mount fetches it. */
static void change(const char *text)
{
    uint64_t zxid = file->attr.azxid + 1;
    Wire__Attr *attr = ATTR(FILE, FILE_INO, zxid, .data_bytes = strlen(text));
    changes_event(mount, EVENT(DATA, .zxid = zxid, .parent = 1, .ino = FILE_INO, .attr = attr));
    content_set(mount, file, content_new(text, strlen(text), zxid));
}

static off_t size_at(uint64_t nodeid)
{
    struct stat stat;
    (void)shown_attr(mount, file, nodeid, &stat);
    assert_int_equal(stat.st_ino, FILE_NODEID);
    return stat.st_size;
}

TEST_F(a_reader_keeps_its_version_and_the_name_leads_to_another_kinode)
{
    enum face face = FACE_DIR;
    change("newer");
    assert_int_equal(fixture_invalidations(ROOT_NODEID, "f"), 1);
    assert_int_equal(env.epochs, 0);
    const struct kinode *newest = look_up(FOR_ANYTHING);
    assert_int_equal(newest->nodeid, NODEID_SLOT_ONE | FILE_NODEID);
    assert_ptr_equal(inode_of_nodeid(mount, newest->nodeid, &face), file);
    assert_int_equal(size_at(newest->nodeid), 5);
    version_check(mount, file, &file->kinode);
    assert_int_equal(size_at(FILE_NODEID), 3);
    assert_memory_equal(file->kinode.version.content->data, "old", 3);
    change("third!");
    /* No program reads the newest kinode, so it is reused. */
    assert_ptr_equal(look_up(FOR_ANYTHING), newest);
}

TEST_F(a_version_is_invalidated_once_for_many_changes)
{
    change("one");
    assert_int_equal(size_at(FILE_NODEID), 3);
    change("two");
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), 1);
    assert_true(env.pushed[0].attr_only);
}

TEST_F(a_version_grows_when_the_kernel_has_dropped_its_last_page)
{
    change("older");
    assert_true(version_may_grow(file, &file->kinode));
    version_check(mount, file, &file->kinode);
    assert_false(env.pushed[env.pushed_count - 1].attr_only);
    assert_int_equal(size_at(FILE_NODEID), 3);
    env.inodes_done = env.inodes_given;
    assert_int_equal(env.length_raised, 5);
    assert_int_equal(size_at(FILE_NODEID), 5);
    assert_true(kinode_is_current(&file->kinode));
}

TEST_F(a_kinode_shows_the_file_again_when_its_last_reader_has_left)
{
    struct handle *second = open_at(&file->kinode, O_RDONLY);
    change("newer");
    handle_close(mount, reader);
    assert_int_equal(size_at(FILE_NODEID), 3);
    handle_close(mount, second);
    assert_int_equal(size_at(FILE_NODEID), 5);
    assert_false(env.pushed[env.pushed_count - 1].attr_only);
}

TEST_F(a_file_that_nobody_reads_changes_in_place)
{
    handle_close(mount, reader);
    change("newer");
    assert_int_equal(fixture_invalidations(ROOT_NODEID, "f"), 0);
    (void)open_at(look_up(FOR_ANYTHING), O_RDONLY);
    assert_null(file->kinode.next);
}

TEST_F(a_new_length_is_cached_only_when_the_kernel_surely_has_it)
{
    struct stat stat;
    handle_close(mount, reader);
    change("newer");
    reader = open_at(look_up(FOR_ANYTHING), O_RDONLY);
    version_note_getattr(file, &file->kinode, reader, 0);
    assert_false(shown_attr(mount, file, FILE_NODEID, &stat) > 0.0);
    size_t pushed = fixture_invalidations(FILE_NODEID, NULL);
    kinodes_invalidate_attr(mount, file);
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), pushed);
    version_note_getattr(file, &file->kinode, reader, 0);
    assert_true(shown_attr(mount, file, FILE_NODEID, &stat) > 0.0);
}

TEST_F(a_writer_gets_a_kinode_of_its_own_and_readers_see_no_emptied_file)
{
    assert_false(kinode_suits(mount, &file->kinode, FOR_WRITING));
    struct kinode *written = look_up(FOR_WRITING);
    assert_ptr_not_equal(written, &file->kinode);
    /* The kinode is unsuitable for readers even before the writer has opened it. */
    assert_false(kinode_suits(mount, written, FOR_READING));
    assert_int_equal(writer_truncate_at_open(mount, open_at(written, O_WRONLY | O_TRUNC)), ERR_OK);
    assert_int_equal(size_at(written->nodeid), 0);
    assert_int_equal(size_at(FILE_NODEID), 3);
    struct kinode *third = look_up(FOR_READING);
    (void)open_at(third, O_RDONLY);
    assert_int_equal(size_at(third->nodeid), 3);
    assert_ptr_equal(look_up(FOR_ANYTHING), written);
}

TEST_F(a_locker_follows_the_file_when_no_reader_is_left)
{
    struct handle *locker = open_at(&file->kinode, O_RDONLY);
    change("newer");
    version_leave(mount, locker);
    assert_int_equal(size_at(FILE_NODEID), 3);
    handle_close(mount, reader);
    assert_int_equal(size_at(FILE_NODEID), 5);
    assert_false(kinode_suits(mount, &file->kinode, FOR_READING));
}

TEST_F(all_names_of_a_linked_file_are_looked_up_again)
{
    file->attr.links = 2;
    kinodes_outdate(mount, file);
    assert_int_equal(env.epochs, 1);
}

TEST_F(a_file_in_a_layer_of_an_overlay_has_one_kinode)
{
    handle_close(mount, reader);
    overlay_add_layer(mount, root);
    assert_false(open_at(look_up(FOR_READING), O_RDONLY)->keeps_version);
    assert_ptr_equal(look_up(FOR_WRITING), &file->kinode);
}

TEST_F(the_inode_is_freed_with_the_last_lookup_of_its_kinodes)
{
    change("newer");
    uint64_t newest = look_up(FOR_ANYTHING)->nodeid;
    handle_close(mount, reader);
    inode_forget(mount, FILE_NODEID, 2);
    assert_false(kinode_has_lookups(file, &file->kinode));
    assert_true(inode_has_lookups(file));
    inode_forget(mount, newest, 1);
    assert_null(inode_find(mount, FILE_INO));
}

/* Simulates a handover to a new mount process. The reader's version loses its content and keeps only its length and
 * hash. */
static void lose_content(void)
{
    struct handover_version *record = handover_version_of(mount->handover, file->record);
    const struct handover_version kept = *record;
    handle_close(mount, reader);
    *record = kept;
    reader = file_open(O_RDONLY, 0);
    version_adopt(mount, reader, &file->kinode);
}

TEST_F(the_next_program_finds_a_version_only_at_the_beginning_of_the_file)
{
    lose_content();
    change("newer");
    version_check(mount, file, &file->kinode);
    assert_null(file->kinode.version.content);
    assert_int_equal(size_at(FILE_NODEID), 3);
    change("older");
    version_check(mount, file, &file->kinode);
    assert_int_equal(file->kinode.version.content->len, 5);
}

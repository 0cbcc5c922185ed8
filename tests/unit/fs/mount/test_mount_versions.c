/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of kinodes and the versions that readers keep in them.
 */
#include "fs/mount/publish/reader.h"

#include <fcntl.h>

#include "common/base/clock.h"
#include "fs/mount/changes/changes.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/publish/stat.h"
#include "fs/mount/publish/writer.h"
#include "tests/lib/mount_fixture.h"

static struct handle *reader;

/* Looks up the file's name. */
static struct kinode *look_up(enum purpose purpose)
{
    struct kinode *kinode = kinode_choose(mount, file, purpose);
    struct stat stat;
    inode_add_lookup(file, kinode->nodeid);
    (void)shown_attr(mount, file, kinode->nodeid, &stat);
    kinode_take_name(file, kinode);
    return kinode;
}

static struct handle *open_at(struct kinode *kinode, int flags)
{
    struct handle *handle = file_open(flags, 0);
    assert_int_equal(reader_open(mount, handle, kinode, clock_monotonic_ns(), NULL), ERR_OK);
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

/* Simulates the event of another host's change. */
static void notify(const char *text, bool in_place, bool truncated)
{
    uint64_t zxid = file->attr.azxid + 1;
    size_t len = strlen(text);
    Wire__Attr *attr = ATTR(FILE, FILE_INO, zxid, .data_bytes = len, .in_place = in_place);
    changes_event(mount, EVENT(DATA, .zxid = zxid, .parent = 1, .ino = FILE_INO, .attr = attr,
                               .truncated = truncated,
                               .last_byte = wire_bytes(text + len - (len > 0), len > 0)));
}

static void fetch(const char *text)
{
    content_set(mount, file, content_new(text, strlen(text), file->attr.mzxid));
}

static void replace(const char *text)
{
    notify(text, false /* in_place */, true /* truncated */);
    fetch(text);
}

static void change_in_place(const char *text)
{
    notify(text, true /* in_place */, true /* truncated */);
}

static off_t size_at(uint64_t nodeid)
{
    struct stat stat;
    (void)shown_attr(mount, file, nodeid, &stat);
    assert_int_equal(stat.st_ino, FILE_NODEID);
    return stat.st_size;
}

TEST_F(a_reader_keeps_a_replaced_content_and_the_name_leads_to_another_kinode)
{
    enum face face = FACE_DIR;
    replace("newer");
    const struct kinode *newest = look_up(FOR_ANYTHING);
    assert_int_equal(newest->nodeid, NODEID_SLOT_ONE | FILE_NODEID);
    assert_ptr_equal(inode_of_nodeid(mount, newest->nodeid, &face), file);
    assert_int_equal(size_at(newest->nodeid), 5);
    assert_int_equal(size_at(FILE_NODEID), 3);
    assert_memory_equal(file->kinode.version.content->data, "old", 3);
    assert_int_equal(mount->old_versions.bytes, 3);
    replace("third!");
    /* No program reads the newest kinode, so it is reused. */
    assert_ptr_equal(look_up(FOR_ANYTHING), newest);
    assert_int_equal(mount->old_versions.count, 1);
}

TEST_F(a_version_is_invalidated_once_for_many_replacements)
{
    replace("one");
    assert_int_equal(size_at(FILE_NODEID), 3);
    replace("two");
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), 1);
    assert_true(env.pushed[0].attr_only);
}

TEST_F(a_change_in_place_keeps_the_name_and_tells_the_kernel_the_length)
{
    change_in_place("older");
    assert_int_equal(size_at(FILE_NODEID), 5);
    assert_int_equal(env.growth.from, 3);
    assert_int_equal(env.growth.bytes, 5);
    assert_int_equal(env.growth.last_byte, 'r');
    assert_null(file->kinode.next);
}

TEST_F(a_change_in_place_moves_readers_on_and_they_keep_the_next_content_that_was_read)
{
    replace("newer");
    change_in_place("newest");
    assert_int_equal(size_at(FILE_NODEID), 6);
    assert_int_equal(mount->old_versions.count, 0);
    fetch("newest");
    replace("x");
    assert_int_equal(size_at(FILE_NODEID), 6);
}

TEST_F(readers_keep_the_last_whole_content_if_a_change_in_place_is_replaced_before_it_arrives)
{
    change_in_place("older");
    change_in_place("oldest");
    version_note_read(&file->kinode, 1, "ld", 2);
    replace("x");
    assert_int_equal(size_at(FILE_NODEID), 3);
    assert_memory_equal(file->kinode.version.content->data, "old", 3);
}

TEST_F(readers_get_their_version_back_if_they_have_read_nothing_since_they_moved_on)
{
    replace("newer");
    change_in_place("newest");
    replace("x");
    assert_int_equal(size_at(FILE_NODEID), 3);
}

TEST_F(readers_that_have_read_part_of_a_change_do_not_go_back_behind_it)
{
    change_in_place("Older");
    version_note_read(&file->kinode, 0, "O", 1);
    replace("x");
    assert_true(version_is_lost(&file->kinode.version));
    assert_int_equal(size_at(FILE_NODEID), 5);
}

TEST_F(readers_that_a_lock_has_moved_on_get_the_first_content_that_arrives)
{
    notify("newer", false /* in_place */, true /* truncated */);
    assert_true(readers_move_on_for_lock(mount, reader, 0));
    replace("x");
    assert_int_equal(size_at(FILE_NODEID), 1);
}

TEST_F(readers_of_an_empty_file_get_the_first_content_that_arrives)
{
    replace("");
    change_in_place("first");
    replace("x");
    assert_int_equal(size_at(FILE_NODEID), 1);
}

TEST_F(emptying_a_file_and_filling_an_empty_one_are_in_place)
{
    replace("");
    assert_int_equal(size_at(FILE_NODEID), 0);
    replace("new");
    assert_int_equal(size_at(FILE_NODEID), 3);
}

TEST_F(before_the_feature_level_a_change_without_a_truncation_is_in_place)
{
    notify("older", false /* in_place */, false /* truncated */);
    assert_int_equal(size_at(FILE_NODEID), 5);
}

TEST_F(a_missed_change_is_a_replacement_unless_it_is_marked_as_in_place)
{
    for (uint64_t i = 0; i < 2; i++) {
        Wire__Attr *attr = ATTR(FILE, FILE_INO, 50 + i, .data_bytes = 9, .in_place = i == 1);
        changes_event(mount, EVENT(RESYNC, .zxid = 50 + i, .ino = FILE_INO, .attr = attr));
        assert_int_equal(size_at(FILE_NODEID), i == 1 ? 9 : 3);
    }
}

TEST_F(a_running_program_keeps_its_content_through_every_change_and_lock)
{
    struct handle *program = open_at(&file->kinode, O_RDONLY | 0x20);
    change_in_place("older");
    change_in_place("");
    assert_true(readers_move_on_for_lock(mount, program, 0));
    assert_int_equal(size_at(FILE_NODEID), 3);
}

TEST_F(a_kinode_shows_the_file_again_when_its_last_reader_has_left)
{
    struct handle *second = open_at(&file->kinode, O_RDONLY);
    replace("newer");
    handle_close(mount, reader);
    assert_int_equal(size_at(FILE_NODEID), 3);
    handle_close(mount, second);
    assert_int_equal(size_at(FILE_NODEID), 5);
    assert_false(env.pushed[env.pushed_count - 1].attr_only);
    assert_int_equal(mount->old_versions.bytes, 0);
}

TEST_F(a_file_that_nobody_reads_keeps_its_kinode)
{
    handle_close(mount, reader);
    replace("newer");
    (void)open_at(look_up(FOR_ANYTHING), O_RDONLY);
    assert_null(file->kinode.next);
}

TEST_F(readers_that_share_a_kinode_with_a_writer_see_a_replacement)
{
    (void)open_at(look_up(FOR_ANYTHING), O_WRONLY);
    replace("newer");
    assert_int_equal(size_at(FILE_NODEID), 5);
}

TEST_F(a_new_length_is_cached_only_when_the_kernel_surely_has_it)
{
    struct stat stat;
    handle_close(mount, reader);
    replace("newer");
    reader = open_at(look_up(FOR_ANYTHING), O_RDONLY);
    handle_note_getattr(file, &file->kinode, reader, 0);
    assert_false(shown_attr(mount, file, FILE_NODEID, &stat) > 0.0);
    size_t pushed = fixture_invalidations(FILE_NODEID, NULL);
    kinodes_invalidate_attr(mount, file);
    assert_int_equal(fixture_invalidations(FILE_NODEID, NULL), pushed);
    handle_note_getattr(file, &file->kinode, reader, 0);
    assert_true(shown_attr(mount, file, FILE_NODEID, &stat) > 0.0);
}

TEST_F(o_trunc_gets_a_kinode_of_its_own_and_readers_see_no_emptied_file)
{
    struct kinode *written = look_up(FOR_REPLACING);
    assert_ptr_not_equal(written, &file->kinode);
    assert_true(kinode_is_reserved_otherwise(mount, written, FOR_READING));
    assert_int_equal(writer_truncate_at_open(mount, open_at(written, O_WRONLY | O_TRUNC)), ERR_OK);
    assert_int_equal(size_at(written->nodeid), 0);
    assert_int_equal(size_at(FILE_NODEID), 3);
    struct kinode *third = look_up(FOR_READING);
    (void)open_at(third, O_RDONLY);
    assert_int_equal(size_at(third->nodeid), 3);
    assert_true(third->version.is_unread && !file->kinode.version.is_unread);
    assert_ptr_equal(look_up(FOR_ANYTHING), written);
}

TEST_F(a_lock_moves_its_descriptor_on_but_waits_for_a_young_reader_of_another_thread)
{
    struct handle *other = open_at(&file->kinode, O_RDONLY);
    other->opener_tid = 1;
    replace("newer");
    assert_false(readers_move_on_for_lock(mount, reader, 0));
    assert_int_equal(size_at(FILE_NODEID), 3);
    other->opened_ms -= 200;
    assert_true(readers_move_on_for_lock(mount, reader, 0));
    assert_int_equal(size_at(FILE_NODEID), 5);
    assert_int_equal(env.growth.bytes, 5);
}

TEST_F(a_version_that_is_read_a_minute_late_is_logged)
{
    replace("newer");
    reader_note_old_read(mount, reader, &file->kinode);
    assert_false(file->kinode.version.is_logged);
    file->kinode.version.since_ms -= 60000;
    reader_note_old_read(mount, reader, &file->kinode);
    assert_true(file->kinode.version.is_logged);
    struct buffer path = {0};
    inode_path(mount, file, &path);
    assert_string_equal((const char *)path.data, "/mnt/f");
    buffer_done(&path);
}

TEST_F(a_file_in_a_layer_of_an_overlay_keeps_no_version)
{
    handle_close(mount, reader);
    mount->handover->head->has_layers = root->record->is_layer = 1;
    (void)open_at(look_up(FOR_ANYTHING), O_RDONLY);
    replace("newer");
    assert_int_equal(size_at(FILE_NODEID), 5);
}

TEST_F(the_inode_is_freed_with_the_last_lookup_of_its_kinodes)
{
    replace("newer");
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
    reader_adopt(mount, reader, &file->kinode);
}

TEST_F(the_next_program_serves_a_version_only_if_the_file_begins_with_it)
{
    replace("newer");
    lose_content();
    versions_recover(mount, file);
    assert_true(version_is_lost(&file->kinode.version));
    assert_int_equal(size_at(FILE_NODEID), 3);
    replace("older");
    versions_recover(mount, file);
    assert_int_equal(size_at(FILE_NODEID), 5);
}

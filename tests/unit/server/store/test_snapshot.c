/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of snapshots as files. A snapshot replaces the store wholly or not at all, wherever the process ended.
 */
#include "server/store/snapshot.h"
#include "tests/lib/temp_dir.h"

/* Returns the first word of a file, or "" if there is no such file. */
static const char *content(const char *name)
{
    static char word[16];
    FILE *file = fopen(temp_path(name), "re");

    if (file == NULL) {
        return "";
    }
    assert_int_equal(fscanf(file, "%15s", word), 1);
    assert_int_equal(fclose(file), 0);
    return word;
}

static int setup(UNUSED void **state)
{
    temp_dir_make();
    temp_mkdir("store");
    temp_write("store/CURRENT", "old");
    return 0;
}

static int teardown(UNUSED void **state)
{
    temp_dir_remove_with("store store.old store.dropped incoming checkpoint incoming.complete");
    return 0;
}

FIXTURE(void, setup, teardown);

/* Receives a snapshot of two files. Its sender has announced `table_bytes` for the file of 5 bytes. */
static enum err receive(uint64_t table_bytes)
{
    struct snapshot_file files[] = {{"CURRENT", 3}, {"000007.sst", table_bytes}};
    const struct snapshot snapshot = {
        .id = 9, .index = 100, .term = 3, .file_count = 2, .files = files};

    assert_ok(snapshot_receive_begin(temp_dir));
    temp_write("incoming/CURRENT", "new");
    temp_write("incoming/000007.sst", "bytes");
    return snapshot_receive_end(temp_dir, &snapshot);
}

/* Installs the snapshot as a starting replica does. Then checks the contents of the current store and of store.old. */
static void install(const char *expected_store, const char *expected_old)
{
    struct buffer error = {0};

    assert_ok(snapshot_install(temp_dir, &(bool){false}, &error));
    assert_string_equal(content("store/CURRENT"), expected_store);
    assert_string_equal(content("store.old/CURRENT"), expected_old);
    buffer_done(&error);
}

TEST_F(a_complete_snapshot_replaces_the_store_once)
{
    assert_ok(receive(5));
    install("new", "old");
    install("new", "old"); /* The install is repeated, as after a crash just after the renames. */
    assert_ok(snapshot_install_end(temp_dir));
    assert_false(temp_exists("store.old"));
    assert_false(temp_exists("incoming.complete"));
    assert_string_equal(content("store/000007.sst"), "bytes");
}

TEST_F(an_incomplete_snapshot_is_dropped)
{
    assert_ok(snapshot_receive_begin(temp_dir));
    temp_write("incoming/CURRENT", "ne");
    install("old", "");
    assert_false(temp_exists("incoming"));
}

TEST_F(a_crash_between_the_two_renames_is_repaired)
{
    assert_ok(receive(5));
    assert_int_equal(rename(temp_path("store"), temp_path("store.old")), 0);
    install("new", "old");
}

TEST_F(a_store_left_by_an_earlier_install_is_replaced)
{
    temp_mkdir("store.old");
    temp_write("store.old/CURRENT", "older");
    assert_ok(receive(5));
    install("new", "old");
}

TEST_F(a_dropped_store_is_emptied_at_each_start_and_missed_until_a_snapshot_is_complete)
{
    assert_false(snapshot_is_awaited(temp_dir));
    assert_ok(snapshot_drop_store(temp_dir));
    install("", "");
    assert_false(temp_exists("store.dropped/CURRENT"));
    temp_mkdir("store"); /* as the start makes it */
    assert_ok(snapshot_receive_begin(temp_dir));
    install("", "");
    assert_true(snapshot_is_awaited(temp_dir));
    assert_ok(receive(5));
    for (int crashes = 0; crashes < 2; crashes++) {
        install("new", "");
        assert_false(snapshot_is_awaited(temp_dir));
    }
    assert_ok(snapshot_install_end(temp_dir));
    install("new", "");
    assert_false(snapshot_is_awaited(temp_dir));
}

TEST_F(a_file_of_another_size_is_not_complete)
{
    assert_int_equal(receive(6), ERR_CORRUPT);
    assert_false(temp_exists("incoming.complete"));
}

TEST_F(a_new_transfer_removes_the_mark_of_the_previous_one)
{
    assert_ok(receive(5));
    assert_ok(snapshot_receive_begin(temp_dir));
    assert_false(temp_exists("incoming.complete"));
    install("old", "");
}

TEST_F(a_list_names_all_files_with_their_sizes)
{
    struct snapshot snapshot = {.id = 1};

    temp_write("store/000001.sst", "12345");
    assert_ok(snapshot_list(temp_path("store"), &snapshot));
    assert_int_equal(snapshot.file_count, 2);
    for (size_t i = 0; i < snapshot.file_count; i++) {
        bool is_table = strcmp(snapshot.files[i].name, "000001.sst") == 0;
        assert_int_equal(snapshot.files[i].bytes, is_table ? 5 : 3);
    }
    snapshot_done(&snapshot);
    assert_int_not_equal(snapshot_list(temp_path("nothing"), &snapshot), ERR_OK);
}

TEST(names_that_could_leave_the_directory_are_refused)
{
    static const char *const bad[] = {"",        ".",   "..", "../x", "a/b", "/etc/passwd",
                                      ".hidden", "a b", "a\n"};

    for (size_t i = 0; i < COUNT(bad); i++) {
        assert_row_equal(bad[i], snapshot_name_is_good(bad[i], strlen(bad[i])), false);
    }
    assert_false(snapshot_name_is_good("a\0b", 3));
    assert_true(snapshot_name_is_good("OPTIONS-000007", 14));
    assert_true(snapshot_name_is_good("000012.sst", 10));
}

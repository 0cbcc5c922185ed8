/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/log without damage: appending, reading, truncating, segments, and the vote record.
 */
#include <unistd.h>

#include "tests/lib/log_fixture.h"

#define SEGMENT_BYTES (64u * KIB)

static int setup(UNUSED void **state)
{
    new_log(/* seed */ 1, SEGMENT_BYTES);
    return 0;
}

FIXTURE(void, setup, free_log);

static size_t count_segments(void)
{
    size_t count = 0;

    for (uint64_t index = 1; index < 10000; index++) {
        count += has_segment(index);
    }
    return count;
}

TEST_F(a_new_log_is_empty)
{
    assert_vote(0, 0);
    assert_log(1, 0, 0, 0);
    assert_int_equal(failed_read(1), ERR_NO_NODE);
    assert_int_equal(term_at(0), 0);
    assert_int_equal(term_at(1), NO_TERM);
    lose_power();
    assert_log(1, 0, 0, 0);
}

TEST_F(appended_entries_survive_power_loss)
{
    append(1, 3, 1, 100);
    append(4, 4, 2, 0);
    append(5, 6, 2, 5000);
    lose_power();
    assert_log(1, 6, 0, 2);
    assert_int_equal(tested.state.last_time_ns, 6000000000);
    assert_int_equal(tested.state.torn_bytes, 0);
    expect_entries(1, 3, 1, 100);
    expect_entries(4, 4, 2, 0);
    expect_entries(5, 6, 2, 5000);
}

TEST_F(entries_that_fit_one_group_cost_one_sync_and_an_empty_truncation_none)
{
    uint64_t syncs = sim_disk_sync_count(tested.disk);

    append(1, 100, 1, 100);
    assert_int_equal(sim_disk_sync_count(tested.disk), syncs + 1);
    assert_ok(log_truncate(tested.log, 101));
    assert_int_equal(sim_disk_sync_count(tested.disk), syncs + 1);
    append(101, 101, 1, 50);
}

static uint64_t write_end; /* the end of the written part of the segment */

static ssize_t note_write(void *context, int fd, const void *from, size_t len, off_t offset)
{
    uint64_t end = (uint64_t)offset + len;

    write_end = end > write_end ? end : write_end;
    return sim_disk_io(tested.disk)->pwrite(context, fd, from, len, offset);
}

/* On a real file system, the first write to a block of preallocated space makes the next fdatasync slower. */
TEST_F(small_groups_rarely_reach_space_that_was_never_written)
{
    size_t reached = 0;

    new_disk(/* seed */ 1, 4 * SEGMENT_BYTES);
    tested.io.pwrite = note_write;
    open_log();
    write_end = 0;
    for (uint64_t i = 1; i <= 500; i++) {
        uint64_t before = write_end;
        append(i, i, 1, 100);
        reached += write_end > before;
    }
    assert_int_equal(reached, 4);
    assert_int_equal(file_bytes(FIRST_SEGMENT), 4 * SEGMENT_BYTES);
    lose_power();
    assert_log(1, 500, 0, 1);
    expect_entries(1, 500, 1, 100);
}

TEST_F(entries_beyond_a_group_are_written_as_several_groups)
{
    uint64_t syncs = sim_disk_sync_count(tested.disk);

    append(1, 7, 1, FILE_BYTES_MAX); /* Three such entries fit into a group; four do not. */
    assert_true(sim_disk_sync_count(tested.disk) >= syncs + 3);
    lose_power();
    assert_log(1, 7, 0, 1);
    expect_entries(1, 7, 1, FILE_BYTES_MAX);
}

/* Reads entries with one call, and returns their number. The term of entry i must be 1 + i / 100. */
static size_t read_from(uint64_t index, size_t bytes_max, size_t count_max, size_t len)
{
    struct raft_entry *entries[512];
    size_t count = 0;

    assert_ok(log_read(tested.log, index, bytes_max, count_max, entries, &count));
    for (size_t i = 0; i < count; i++) {
        consume_entry(entries[i], index + i, 1 + (index + i) / 100, len);
    }
    return count;
}

TEST_F(a_read_stops_at_each_of_its_limits)
{
    append(1, 10, 1, 100);
    append(11, 20, 1, 100);
    assert_int_equal(read_from(8, 1000000, 64, 100), 13);
    assert_int_equal(read_from(8, 1000000, 5, 100), 5);
    assert_int_equal(read_from(8, 350, 64, 100), 3);
    assert_int_equal(failed_read(21), ERR_NO_NODE);
    assert_int_equal(failed_read(0), ERR_NO_NODE);
}

TEST_F(entries_in_many_segments_are_found_in_both_directions)
{
    for (uint64_t i = 1; i <= 500; i++) {
        append(i, i, 1 + i / 100, 1000);
    }
    assert_true(count_segments() >= 8);
    lose_power();
    assert_log(1, 500, 0, 6);
    for (uint64_t i = 500; i >= 1; i--) {
        expect_entries(i, i, 1 + i / 100, 1000);
    }
    assert_int_equal(read_from(1, SIZE_MAX, 512, 1000), 500);
}

TEST_F(truncated_entries_are_gone_and_can_be_rewritten)
{
    append(1, 10, 1, 50);
    assert_ok(log_truncate(tested.log, 6));
    assert_int_equal(term_at(6), NO_TERM);
    expect_entries(1, 5, 1, 50);
    lose_power();
    assert_log(1, 5, 0, 1);
    assert_int_equal(tested.state.last_time_ns, 5000000000);
    append(6, 8, 2, 70);
    lose_power();
    assert_log(1, 8, 0, 2);
    expect_entries(1, 5, 1, 50);
    expect_entries(6, 8, 2, 70);
}

TEST_F(a_truncation_of_everything_leaves_an_empty_log)
{
    append(1, 3, 1, 50);
    assert_ok(log_truncate(tested.log, 1));
    lose_power();
    assert_log(1, 0, 0, 0);
    append(1, 2, 4, 60);
    expect_entries(1, 2, 4, 60);
}

TEST_F(a_truncation_removes_whole_segments)
{
    append_groups(1, 300, 1);
    assert_true(count_segments() >= 4);
    expect_entries(300, 300, 1, LEN); /* This opens a segment that is about to be removed. */
    assert_ok(log_truncate(tested.log, 20));
    assert_int_equal(count_segments(), 1);
    expect_groups(19);
    append_groups(20, 200, 3);
    expect_entries(200, 200, 3, LEN);
    lose_power();
    assert_log(1, 200, 0, 3);
    expect_entries(1, 19, 1, LEN);
    expect_entries(20, 200, 3, LEN);
}

TEST_F(after_overlapping_truncations_the_newest_entries_are_read)
{
    uint64_t term_of[21] = {0};
    uint64_t last = 0;

    for (uint64_t term = 1; term <= 40; term++) {
        uint64_t from = 1 + term * 7 % 11;
        from = from > last + 1 ? last + 1 : from;
        last = from + 2 + term % 5;
        assert_ok(log_truncate(tested.log, from));
        append(from, last - 2, term, 40);
        append(last - 1, last, term, 40);
        for (uint64_t i = 1; i <= last; i++) {
            term_of[i] = i >= from ? term : term_of[i];
            expect_entries(i, i, term_of[i], 40);
        }
    }
    lose_power();
    assert_log(1, last, 0, 40);
    for (uint64_t i = 1; i <= last; i++) {
        expect_entries(i, i, term_of[i], 40);
    }
}

TEST_F(term_and_vote_survive_power_loss)
{
    for (uint64_t term = 1; term <= 5; term++) {
        assert_ok(log_save_term(tested.log, term, term % 3));
        if (term != 3) {
            lose_power();
            assert_vote(term, term % 3);
        }
    }
}

TEST_F(a_failed_log_writes_nothing_more)
{
    append(1, 1, 1, 10);
    sim_disk_fail_at(tested.disk, 2, EIO);
    assert_int_equal(try_append(2, 2, 1, 10), ERR_IO);
    assert_int_equal(log_save_term(tested.log, 9, 9), ERR_IO);
    assert_int_equal(log_truncate(tested.log, 1), ERR_IO);
    lose_power();
    assert_vote(0, 0);
    assert_in_range(tested.state.last_index, 1, 2);
}

TEST_F(the_log_works_on_real_files_and_leaves_no_others)
{
    static const char *const names[] = {"reserve", "vote", "end", "00000000000000000001.log",
                                        "00000000000000000030.log"};
    char dir[] = "/tmp/test_log.XXXXXX";

    close_log();
    tested.io = log_io_system;
    tested.options.dir = mkdtemp(dir);
    open_log();
    append_groups(1, 200, 1);
    assert_ok(log_save_term(tested.log, 3, 2));
    assert_ok(log_truncate(tested.log, 30));
    append(30, 31, 3, LEN); /* The first segment is full, so index 30 begins another. */
    restart();
    assert_vote(3, 2);
    assert_log(1, 31, 0, 3);
    close_log();
    for (size_t i = 0; i < COUNT(names); i++) {
        assert_row_equal(names[i], unlink(formatted("%s/%s", dir, names[i])), 0);
    }
    assert_int_equal(rmdir(dir), 0);

    assert_int_equal(try_open(), ERR_IO);
    assert_contains(tested.error.data, dir);
    assert_contains(tested.error.data, "No such file");
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/log: removing old entries (compaction) and all entries (reset), with a crash at every file call.
 */
#include "tests/lib/log_fixture.h"

#define SEGMENT_BYTES (16u * KIB)
#define PER_SEGMENT   ((SEGMENT_BYTES - SECTOR) / GROUP_BYTES)
#define LAST          (3 * PER_SEGMENT + 4) /* This entry is in the fourth segment. */
#define RESET_TERM    55u
#define CRASH_KINDS   5u

static uint64_t term_of(uint64_t index)
{
    return index == 0 ? 0 : 1 + index / 10;
}

static uint64_t first_of_segment(uint64_t number)
{
    return number * PER_SEGMENT + 1;
}

static int setup(UNUSED void **state)
{
    new_log(/* seed */ 3, SEGMENT_BYTES);
    for (uint64_t i = 1; i <= LAST; i++) {
        append(i, i, term_of(i), LEN);
    }
    assert_ok(log_save_term(tested.log, 77, 2));
    return 0;
}

FIXTURE(void, setup, free_log);

/* Neither a compaction nor a reset may change the vote record. */
static void expect_state(uint64_t first, uint64_t last, uint64_t before_term, uint64_t last_term)
{
    assert_log(first, last, before_term, last_term);
    assert_vote(77, 2);
}

/* The log must hold exactly the entries of `setup` from `first` on. */
static void expect_from(uint64_t first)
{
    for (uint64_t i = first; i <= LAST; i++) {
        expect_entries(i, i, term_of(i), LEN);
    }
    assert_int_equal(log_last_index(tested.log), LAST);
    assert_int_equal(term_at(first - 1), term_of(first - 1));
    assert_int_equal(failed_read(first - 1), ERR_NO_NODE);
    assert_true(first <= 2 || term_at(first - 2) == NO_TERM);
}

/* Like expect_from, for a log that was just opened. */
static void expect_opened_from(uint64_t first)
{
    expect_state(first, LAST, term_of(first - 1), term_of(LAST));
    expect_from(first);
}

/* Closes the log and loses all unsynced data (kind 0) or a random part of it. */
static void crash(unsigned kind)
{
    close_log();
    if (kind == 0) {
        sim_disk_lose_unsynced(tested.disk);
    } else {
        sim_disk_crash(tested.disk);
    }
}

/* Opens the saved log, and makes the nth file call after the open fail. `variant` selects other random numbers for the
 * disk. The loop does this by crashing the disk, which only advances its random state because everything is synced. */
static void open_failing_at(uint64_t nth, unsigned variant)
{
    restore_disk();
    for (unsigned i = 0; i < variant; i++) {
        sim_disk_crash(tested.disk);
    }
    open_log();
    sim_disk_fail_at(tested.disk, nth, EIO);
}

/* ---- compaction ---- */

static void compact(uint64_t index, uint64_t expected_first)
{
    assert_ok(log_compact(tested.log, index));
    expect_from(expected_first);
}

TEST_F(a_compaction_removes_whole_segments_of_older_entries)
{
    expect_from(1);
    compact(first_of_segment(1) - 1, 1);
    compact(first_of_segment(1), first_of_segment(1));
    assert_false(has_segment(1));
    compact(first_of_segment(3) - 1, first_of_segment(2));
    compact(1, first_of_segment(2));
    lose_power();
    expect_opened_from(first_of_segment(2));
    compact(LAST, first_of_segment(3));
    append_groups(LAST + 1, LAST + 1, 99);
    lose_power();
    expect_entries(LAST + 1, LAST + 1, 99, LEN);
}

TEST_F(a_compaction_of_everything_leaves_an_empty_log_that_accepts_appends)
{
    compact(LAST + 1, LAST + 1);
    compact(LAST + 5, LAST + 1);
    lose_power();
    expect_opened_from(LAST + 1);
    assert_int_equal(tested.state.last_time_ns, (int64_t)LAST * 1000000000);
    append(LAST + 1, LAST + 2, 50, LEN);
    lose_power();
    expect_state(LAST + 1, LAST + 2, term_of(LAST), 50);
    expect_entries(LAST + 1, LAST + 2, 50, LEN);
}

TEST_F(entries_after_a_compaction_can_be_truncated)
{
    uint64_t first = first_of_segment(2);

    compact(first, first);
    assert_ok(log_truncate(tested.log, first));
    lose_power();
    expect_state(first, first - 1, term_of(first - 1), term_of(first - 1));
    append(first, first + 2, 60, LEN);
    lose_power();
    expect_state(first, first + 2, term_of(first - 1), 60);
}

TEST_F(a_limit_in_bytes_decides_how_much_to_keep)
{
    uint64_t full = SECTOR + PER_SEGMENT * GROUP_BYTES;
    uint64_t tail = SECTOR + 4 * GROUP_BYTES;

    assert_int_equal(log_bytes(tested.log), 3 * full + tail);
    assert_int_equal(log_index_of_bytes(tested.log, 0), first_of_segment(3));
    assert_int_equal(log_index_of_bytes(tested.log, tail), first_of_segment(3));
    assert_int_equal(log_index_of_bytes(tested.log, tail + 1), first_of_segment(2));
    assert_int_equal(log_index_of_bytes(tested.log, tail + full), first_of_segment(2));
    assert_int_equal(log_index_of_bytes(tested.log, 100 * full), 1);
    compact(log_index_of_bytes(tested.log, full), first_of_segment(2));
    assert_int_equal(log_bytes(tested.log), full + tail);
}

/* Lets each file call of a compaction fail in turn, and crashes. Returns the number of failed compactions. */
static unsigned crash_in_compactions(uint64_t index)
{
    unsigned round = 0;

    for (enum err err = ERR_IO; err != ERR_OK || round % CRASH_KINDS != 0; round++) {
        open_failing_at(1 + round / CRASH_KINDS, round % CRASH_KINDS);
        err = log_compact(tested.log, index);
        crash(round % CRASH_KINDS);
        open_log();
        uint64_t first = tested.state.first_index;
        assert_true(first == LAST + 1 || first % PER_SEGMENT == 1);
        assert_in_range(first, err == ERR_OK ? index - PER_SEGMENT + 1 : 1, index);
        expect_opened_from(first);
        append_groups(LAST + 1, LAST + 1, 99);
        lose_power();
        assert_int_equal(tested.state.last_index, LAST + 1);
    }
    return round - CRASH_KINDS;
}

TEST_F(a_crash_at_any_file_call_of_a_compaction_loses_no_later_entry)
{
    save_disk();
    assert_true(crash_in_compactions(2 * PER_SEGMENT + 3) + crash_in_compactions(LAST + 1) > 40);
}

/* ---- reset ---- */

/* These indexes lie beyond the log, at its end, inside it, at the ends of segments, and at its start. */
static const uint64_t reset_indexes[] = {10000,       LAST, LAST - 1,       3 * PER_SEGMENT,
                                         PER_SEGMENT, 1,    PER_SEGMENT + 3};

/* The log that was just opened must be the one of `setup` or its reset to `index`. Returns true for the latter. */
static bool is_reset(uint64_t index)
{
    if (tested.state.before_term != RESET_TERM) {
        expect_opened_from(1);
        return false;
    }
    expect_state(index + 1, index, RESET_TERM, RESET_TERM);
    return true;
}

/* A log that was reset must have no old segment, and must accept appends. */
static void expect_usable_after(uint64_t index)
{
    assert_int_equal(term_at(index), RESET_TERM);
    assert_int_equal(term_at(index + 1), NO_TERM);
    for (uint64_t i = 0; i < 4; i++) {
        assert_int_equal(has_segment(first_of_segment(i)), first_of_segment(i) == index + 1);
    }
    append_groups(index + 1, index + 2 * PER_SEGMENT, 56);
    lose_power();
    expect_state(index + 1, index + 2 * PER_SEGMENT, RESET_TERM, 56);
    expect_entries(index + 1, index + 2 * PER_SEGMENT, 56, LEN);
}

TEST_F(a_log_can_be_reset_to_any_index)
{
    save_disk();
    for (size_t i = 0; i < COUNT(reset_indexes); i++) {
        restore_disk();
        open_log();
        expect_entries(LAST, LAST, term_of(LAST), LEN); /* This opens a segment for reading. */
        assert_ok(log_reset(tested.log, reset_indexes[i], RESET_TERM));
        assert_int_equal(log_last_index(tested.log), reset_indexes[i]);
        lose_power();
        assert_true(is_reset(reset_indexes[i]));
        expect_usable_after(reset_indexes[i]);
    }
}

TEST_F(a_reset_log_can_be_used_at_once_and_reset_again)
{
    assert_ok(log_reset(tested.log, 500, 20));
    append(501, 503, 21, LEN);
    expect_entries(501, 503, 21, LEN);
    assert_ok(log_truncate(tested.log, 501));
    append(501, 501, 22, LEN);
    assert_ok(log_reset(tested.log, 400, 23));
    assert_ok(log_reset(tested.log, 400, 24));
    append(401, 403, 25, LEN);
    lose_power();
    expect_state(401, 403, 24, 25);
    assert_ok(log_reset(tested.log, 0, 0));
    lose_power();
    expect_state(1, 0, 0, 0);
}

TEST_F(a_crash_at_any_file_call_of_a_reset_leaves_the_old_log_or_the_new)
{
    unsigned seen[2] = {0};

    save_disk();
    for (size_t i = 0; i < COUNT(reset_indexes); i++) {
        enum err err = ERR_IO;
        for (unsigned round = 0; err != ERR_OK || round % CRASH_KINDS != 0; round++) {
            open_failing_at(1 + round / CRASH_KINDS, round % CRASH_KINDS);
            err = log_reset(tested.log, reset_indexes[i], RESET_TERM);
            crash(round % CRASH_KINDS);
            open_log();
            bool is_new = is_reset(reset_indexes[i]);
            assert_true(is_new || err != ERR_OK);
            seen[is_new]++;
            if (is_new) {
                expect_usable_after(reset_indexes[i]);
            }
        }
    }
    assert_true(seen[0] > 50 && seen[1] > 50);
}

TEST_F(a_crash_in_the_start_after_an_interrupted_reset_changes_nothing)
{
    unsigned failures = 0;

    save_disk();
    for (uint64_t reset_call = 1; reset_call <= 12; reset_call++) {
        bool has_failed = true;
        for (unsigned open_call = 1; has_failed; open_call++) {
            open_failing_at(reset_call, open_call);
            (void)log_reset(tested.log, PER_SEGMENT, RESET_TERM);
            crash(open_call % CRASH_KINDS);
            struct log_fixture original = open_copy();
            bool is_new = is_reset(PER_SEGMENT);
            close_copy(original);
            sim_disk_fail_at(tested.disk, open_call, EIO);
            enum err err = try_open();
            assert_true(err == ERR_OK || err == ERR_IO);
            failures += err != ERR_OK;
            has_failed = !sim_disk_will_fail(tested.disk);
            crash(open_call / CRASH_KINDS % CRASH_KINDS);
            open_log();
            assert_int_equal(is_reset(PER_SEGMENT), is_new);
        }
    }
    assert_true(failures > 200);
}

TEST_F(a_damaged_header_is_refused_even_beside_a_newer_generation)
{
    save_disk();
    /* Find the failure that leaves both the new segment and the old ones. */
    for (uint64_t nth = 1; !has_segment(1001) || !has_segment(1); nth++) {
        assert_true(nth <= 50);
        open_failing_at(nth, 0);
        (void)log_reset(tested.log, 1000, RESET_TERM);
    }
    close_log();
    sim_disk_flip(tested.disk, FIRST_SEGMENT, 15, 0); /* This byte is in the generation. */
    assert_int_equal(try_open(), ERR_CORRUPT);
    assert_contains(tested.error.data, "a bad segment header");
}

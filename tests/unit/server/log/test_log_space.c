/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/log on a disk that is full or nearly full: the reserve, repeated calls, the start, and the reports
 * to the replica (docs/internals/replica.md, "Disk space").
 */
#include "tests/lib/log_fixture.h"

#define SEGMENT_BYTES (16 * (uint64_t)KIB)
#define RESERVE_BYTES (SEGMENT_BYTES / 4)
#define RESERVE       LOG_DIR "/reserve"
#define VOTE_BYTES    (4 * SECTOR)
#define UNLIMITED     0

static int setup(UNUSED void **state)
{
    new_log(/* seed */ 4, SEGMENT_BYTES);
    return 0;
}

FIXTURE(void, setup, free_log);

static bool is_low(void)
{
    bool low = false;

    assert_ok(log_check_space(tested.log, &low));
    return low;
}

/* Limits the disk and appends groups until it is full. Returns the last index. */
static uint64_t fill(uint64_t space)
{
    uint64_t last = log_last_index(tested.log);
    enum err err = ERR_OK;

    sim_disk_set_space(tested.disk, space);
    while (last < 1000 && (err = try_append(last + 1, last + 1, 1, LEN)) == ERR_OK) {
        last++;
    }
    assert_int_equal(err, ERR_NO_SPACE);
    return last;
}

TEST_F(a_new_log_has_a_reserve)
{
    for (int start = 0; start < 2; start++) {
        assert_int_equal(file_bytes(RESERVE), RESERVE_BYTES);
        assert_false(is_low());
        lose_power();
    }
}

TEST_F(a_full_disk_is_reported_only_after_its_space_is_used)
{
    new_log(/* seed */ 1, 4 * SEGMENT_BYTES);
    uint64_t last = fill(16 * SEGMENT_BYTES);
    assert_true(last > 2 * ((4 * SEGMENT_BYTES - SECTOR) / GROUP_BYTES)); /* two full segments */
    sim_disk_set_space(tested.disk, UNLIMITED);
    lose_power();
    expect_groups(last);
}

TEST_F(the_reserve_takes_entries_when_the_disk_is_full)
{
    uint64_t before = 0;

    sim_disk_set_space(tested.disk, 4 * SEGMENT_BYTES);
    while (file_bytes(RESERVE) > 0) {
        assert_true(++before < 1000);
        append_groups(before, before, 1);
    }
    assert_true(is_low());
    uint64_t last = fill(4 * SEGMENT_BYTES);
    assert_true(last + 1 - before >= RESERVE_BYTES / GROUP_BYTES);
    expect_groups(last);
    assert_true(is_low());
    lose_power();
    expect_groups(last);
}

TEST_F(entries_that_found_no_space_are_appended_when_there_is_some)
{
    uint64_t last = fill(4 * SEGMENT_BYTES);

    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(try_append(last + 1, last + 5, 1, LEN), ERR_NO_SPACE);
    }
    expect_groups(last);
    sim_disk_set_space(tested.disk, UNLIMITED);
    append(last + 1, last + 1, 1, LEN);
    append(last + 2, last + 8, 1, LEN);
    assert_false(is_low());
    assert_int_equal(file_bytes(RESERVE), RESERVE_BYTES);
    lose_power();
    expect_groups(last + 8);
}

TEST_F(a_compaction_brings_the_reserve_back)
{
    uint64_t last = fill(6 * SEGMENT_BYTES);

    assert_ok(log_compact(tested.log, (last + 1) / 2));
    assert_false(is_low());
    assert_true(file_bytes(RESERVE) > 0);
    append(last + 1, last + 2, 1, LEN);
    lose_power();
    assert_int_equal(tested.state.last_index, last + 2);
    assert_ok(log_compact(tested.log, last + 3));
    assert_int_equal(log_last_index(tested.log), last + 2);
}

TEST_F(a_truncation_on_a_full_disk_succeeds_when_there_is_space)
{
    /* The segment ends where the disk does, so the truncation's group finds no space. */
    uint64_t last = fill(2 * SEGMENT_BYTES + VOTE_BYTES);

    sim_disk_set_space(tested.disk, 1);
    assert_int_equal(log_truncate(tested.log, last), ERR_NO_SPACE);
    assert_int_equal(term_at(last), NO_TERM);
    assert_int_equal(log_truncate(tested.log, last), ERR_NO_SPACE);
    /* Until the truncation succeeds, a restart brings the entry back. */
    sim_disk_set_space(tested.disk, UNLIMITED);
    struct log_fixture original = open_copy();
    expect_groups(last);
    close_copy(original);
    assert_ok(log_truncate(tested.log, last));
    append_groups(last, last, 9);
    lose_power();
    assert_log(1, last, 0, 9);
    expect_entries(last, last, 9, LEN);
}

/* ---- ENOSPC at each file call ---- */

/* Repeats `call` while it returns ERR_NO_SPACE, and stores its last result in `err`. Does nothing if `err` is already
 * an error. */
#define REPEAT(err, call)                                         \
    while ((err) == ERR_OK && ((err) = (call)) == ERR_NO_SPACE) { \
        (err) = ERR_OK;                                           \
    }

static enum err write_with_each_function(void)
{
    enum err err = ERR_OK;

    for (uint64_t i = 1; i <= 40; i++) {
        REPEAT(err, try_append(i, i, 1, LEN));
    }
    REPEAT(err, log_save_term(tested.log, 5, 3));
    REPEAT(err, log_truncate(tested.log, 20));
    for (uint64_t i = 20; i <= 40; i++) {
        REPEAT(err, try_append(i, i, 2, LEN));
    }
    REPEAT(err, log_compact(tested.log, 41));
    REPEAT(err, try_append(41, 41, 2, LEN));
    REPEAT(err, try_append(42, 42, 2, LEN));
    REPEAT(err, log_reset(tested.log, 90, 3));
    REPEAT(err, try_append(91, 91, 4, LEN));
    REPEAT(err, try_append(92, 92, 4, LEN));
    return err;
}

static void fail_each_call_with_enospc(bool has_reserve)
{
    unsigned survived = 0;
    unsigned ended = 0;
    bool has_failed = true;

    for (uint64_t nth = 1; has_failed; nth++) {
        new_log(nth, SEGMENT_BYTES);
        if (has_reserve) {
            assert_false(is_low());
        } else {
            sim_disk_set_space(tested.disk, 1);
            assert_int_equal(try_append(1, 18, 1, LEN), ERR_NO_SPACE);
            sim_disk_set_space(tested.disk, UNLIMITED);
            assert_int_equal(file_bytes(RESERVE), 0);
        }
        sim_disk_fail_at(tested.disk, nth, ENOSPC);
        enum err err = write_with_each_function();
        has_failed = !sim_disk_will_fail(tested.disk);
        sim_disk_fail_at(tested.disk, 0, 0);
        lose_power();
        if (err == ERR_OK) {
            assert_log(91, 92, 3, 4);
            assert_vote(5, 3);
            expect_entries(91, 92, 4, LEN);
            survived++;
        } else {
            assert_int_equal(err, ERR_IO); /* A failed sync loses its data, whatever the reason. */
            ended++;
        }
    }
    assert_true(survived > 61 && ended > 60);
}

TEST_F(each_call_that_finds_no_space_can_be_repeated_or_ends_the_log)
{
    fail_each_call_with_enospc(/* has_reserve */ false);
    fail_each_call_with_enospc(/* has_reserve */ true);
}

/* ---- the start ---- */

TEST_F(the_log_opens_on_a_full_disk)
{
    uint64_t last = fill(4 * SEGMENT_BYTES);

    assert_int_equal(file_bytes(RESERVE), 0);
    assert_ok(log_save_term(tested.log, 8, 2));
    /* This space is enough to copy the vote record, but not the last segment. So the start must rewrite that segment in
     * place. */
    sim_disk_set_space(tested.disk, 4 * SEGMENT_BYTES + VOTE_BYTES);
    for (unsigned i = 0; i < 3; i++) {
        lose_power();
        assert_vote(8, 2);
        expect_groups(last);
        assert_true(is_low());
    }
    sim_disk_set_space(tested.disk, UNLIMITED);
    append_groups(last + 1, last + 1, 1);
    lose_power();
    expect_groups(last + 1);
}

TEST_F(a_start_on_a_full_disk_uses_the_reserve_and_makes_a_smaller_one)
{
    append(1, 3, 1, LEN);
    sim_disk_set_space(tested.disk, VOTE_BYTES + SEGMENT_BYTES + RESERVE_BYTES);
    lose_power();
    expect_groups(3);
    assert_in_range(file_bytes(RESERVE), 1, RESERVE_BYTES - 1);
}

/* The last sync failed, so its group is visible but not durable. The start then has no space to copy the segment. */
TEST_F(a_start_in_place_makes_the_visible_entries_durable)
{
    unsigned failures = 0;

    for (uint64_t seed = 0; seed < 16; seed++) {
        bool has_failed = true;
        for (uint64_t nth = 1; has_failed; nth++) {
            new_log(seed * 1000 + nth, SEGMENT_BYTES);
            append_groups(1, 2, 1);
            sim_disk_fail_at(tested.disk, 2, EIO);
            assert_int_equal(try_append(3, 3, 1, LEN), ERR_IO);
            close_log();
            sim_disk_set_space(tested.disk, SEGMENT_BYTES + 2 * VOTE_BYTES);
            sim_disk_fail_at(tested.disk, nth, EIO);
            bool has_opened = try_open() == ERR_OK;
            failures += !has_opened;
            has_failed = !sim_disk_will_fail(tested.disk);
            assert_true(!has_opened || tested.state.last_index == 3);
            close_log();
            sim_disk_crash(tested.disk);
            sim_disk_set_space(tested.disk, UNLIMITED);
            open_log();
            uint64_t last = tested.state.last_index;
            assert_in_range(last, has_opened ? 3 : 2, 3);
            expect_groups(last);
            append_groups(last + 1, last + 1, 1);
        }
    }
    assert_true(failures > 100);
}

TEST_F(a_start_in_place_drops_a_torn_group)
{
    append_groups(1, 2, 1);
    sim_disk_zero(tested.disk, FIRST_SEGMENT, offset_of(2), SECTOR);
    sim_disk_set_space(tested.disk, SEGMENT_BYTES + 2 * VOTE_BYTES);
    restart();
    assert_int_equal(tested.state.torn_bytes, GROUP_BYTES);
    expect_groups(1);
    lose_power();
    assert_int_equal(tested.state.torn_bytes, 0);
    expect_groups(1);
    sim_disk_set_space(tested.disk, UNLIMITED);
    append_groups(2, 2, 1);
    lose_power();
    expect_groups(2);
}

/* ---- reports of low space ---- */

static uint64_t total_bytes; /* 0: the file system gives no answer */
static uint64_t free_bytes;

static int report_space(void *context, const char *dir, uint64_t *out_total, uint64_t *out_free)
{
    (void)context;
    assert_string_equal(dir, LOG_DIR);
    *out_total = total_bytes;
    *out_free = free_bytes;
    errno = EIO;
    return total_bytes != 0 ? 0 : -1;
}

static bool is_low_at(uint64_t bytes)
{
    free_bytes = bytes;
    return is_low();
}

TEST_F(space_is_low_below_its_threshold_until_a_quarter_more_is_free)
{
    tested.io.space = report_space;
    total_bytes = 100 * LOG_LOW_SPACE_BYTES;
    free_bytes = LOG_LOW_SPACE_BYTES;
    restart();
    assert_false(is_low_at(LOG_LOW_SPACE_BYTES));
    assert_true(is_low_at(LOG_LOW_SPACE_BYTES - 1));
    assert_int_equal(file_bytes(RESERVE), RESERVE_BYTES);
    assert_true(is_low_at(LOG_LOW_SPACE_BYTES));
    assert_false(is_low_at(LOG_LOW_SPACE_BYTES / 4 * 5));
    assert_false(is_low_at(LOG_LOW_SPACE_BYTES));
    total_bytes = 1600 * KIB; /* A small file system has a lower threshold. */
    assert_false(is_low_at(100 * KIB));
    assert_true(is_low_at(100 * KIB - 1));
    total_bytes = 0;
    assert_int_equal(log_check_space(tested.log, &(bool){false}), ERR_IO);
}

static int refuse_fallocate(UNUSED void *context, UNUSED int fd, UNUSED off_t offset,
                            UNUSED off_t len)
{
    errno = EOPNOTSUPP;
    return -1;
}

TEST_F(space_is_not_low_just_because_the_file_system_cannot_reserve)
{
    new_disk(/* seed */ 1, SEGMENT_BYTES);
    tested.io.fallocate = refuse_fallocate;
    open_log();
    assert_false(is_low());
    append_groups(1, 30, 1);
    lose_power();
    expect_groups(30);
    assert_false(is_low());
}

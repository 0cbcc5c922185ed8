/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/data: how the log continues after a snapshot is installed. If the replica may have acknowledged
 * an entry that the snapshot lacks, the log must keep that entry.
 */
#include "server/host/data.h"
#include "tests/lib/log_fixture.h"

/* Makes a log with entries 4 to 6 of term 2; earlier entries were compacted. */
static int setup(UNUSED void **state)
{
    new_log(/* seed */ 1, MIB);
    append(1, 3, 2, LEN);
    assert_ok(log_compact(tested.log, 4));
    append(4, 6, 2, LEN);
    lose_power();
    assert_log(4, 6, 2, 2);
    return 0;
}

FIXTURE(void, setup, free_log);

/* Fits the log to a snapshot that ends with this entry. */
static enum err fit(uint64_t index, uint64_t term)
{
    struct data data = {
        .dir = "/nonexistent", .log = tested.log, .log_state = tested.state, .installing = true};
    enum err err = data_fit_log(&data, index, term, &tested.error);

    assert_int_equal(tested.error.len != 0, err != ERR_OK);
    tested.state = data.log_state;
    return err;
}

TEST_F(a_log_that_holds_the_last_entry_of_the_snapshot_continues_after_it)
{
    for (uint64_t index = 3; index <= 6; index++) {
        assert_ok(fit(index, 2));
        assert_log(4, 6, 2, 2);
        expect_entries(4, 6, 2, LEN);
    }
}

TEST_F(a_log_that_contradicts_the_snapshot_or_ends_before_it_begins_anew)
{
    assert_ok(fit(5, 3));
    assert_log(6, 5, 3, 3);
    assert_int_equal(log_last_index(tested.log), 5);
    assert_ok(fit(9, 3));
    assert_log(10, 9, 3, 3);
    assert_int_equal(log_last_index(tested.log), 9);
}

TEST_F(a_log_that_begins_after_the_snapshot_is_not_discarded)
{
    assert_int_equal(fit(2, 2), ERR_CORRUPT);
    expect_entries(4, 6, 2, LEN);
}

/* Makes a log with entries 1 to 6 of term 2, damages one, and opens the log beside this store. */
static void open_salvaged(uint64_t damaged_index, struct log_salvage salvage)
{
    new_log(/* seed */ 1, MIB);
    append_groups(1, 6, 2);
    close_log();
    sim_disk_flip(tested.disk, FIRST_SEGMENT, offset_of(damaged_index) + 100, 0);
    tested.options.salvage = &salvage;
    open_log();
    tested.options.salvage = NULL;
}

TEST_F(a_salvaged_log_that_contradicts_the_snapshot_begins_anew_without_its_damage)
{
    for (uint64_t index = 4; index <= 6; index++) {
        open_salvaged(3, (struct log_salvage){.index = index, .term = 3});
        assert_log(5, 6, 2, 2);
        assert_ok(fit(index, 3));
        lose_power();
        assert_log(index + 1, index, 3, 3);
    }
}

TEST_F(a_salvaged_log_continues_after_a_snapshot_that_ends_with_the_damaged_entry)
{
    open_salvaged(3, (struct log_salvage){.index = 3, .term = 2});
    assert_ok(fit(3, 2));
    assert_log(4, 6, 2, 2);
    expect_entries(4, 6, 2, LEN);
}

static ssize_t fail_read(UNUSED void *context, UNUSED int fd, UNUSED void *to, UNUSED size_t len,
                         UNUSED off_t offset)
{
    errno = EIO;
    return -1;
}

TEST_F(an_unreadable_log_is_not_discarded)
{
    tested.io.pread = fail_read;
    assert_int_equal(fit(5, 2), ERR_CORRUPT);
    tested.io = *sim_disk_io(tested.disk);
    lose_power();
    expect_entries(4, 6, 2, LEN);
}

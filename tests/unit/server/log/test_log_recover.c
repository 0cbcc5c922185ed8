/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of starting a log with damaged files. A torn write is dropped; an entry that was durable is never dropped
 * silently (docs/internals/consensus.md, "The log on disk").
 */
#include <xxhash.h>

#include "server/log/log_format.h"
#include "tests/lib/log_fixture.h"

#define SEGMENT_BYTES      (32u * KIB)
#define PER_SEGMENT        ((SEGMENT_BYTES - SECTOR) / GROUP_BYTES)
#define GROUP_HEADER_BYTES 48u
#define HEADERS_BYTES      (GROUP_HEADER_BYTES + 32u) /* of a group and its first entry */
#define VOTE               LOG_DIR "/vote"
#define VOTE_SLOTS         4u
#define VOTE_BYTES         (VOTE_SLOTS * SECTOR)

static int setup(UNUSED void **state)
{
    new_log(/* seed */ 2, SEGMENT_BYTES);
    return 0;
}

FIXTURE(void, setup, free_log);

/* Writes entries 1 to `last` as groups of their own, and saves the disk. */
static void save_groups(uint64_t last)
{
    append_groups(1, last, 1);
    save_disk();
}

static void append_data(uint64_t index, uint8_t type, const void *data, size_t len)
{
    struct raft_entry *entry = raft_entry_new(type, data, len);

    entry->index = index;
    entry->term = 1;
    assert_ok(log_append(tested.log, &entry, 1));
    raft_entry_unref(entry);
}

static const uint8_t *bytes_of(const char *path)
{
    return sim_disk_bytes(tested.disk, path, &(uint64_t){0});
}

static void overwrite(const char *path, uint64_t offset, const void *bytes, size_t len)
{
    const struct log_io *io = &tested.io;
    int fd = io->open(io->context, path, O_RDWR, 0);

    assert_int_equal(io->pwrite(io->context, fd, bytes, len, (off_t)offset), len);
    assert_int_equal(io->fdatasync(io->context, fd), 0);
    assert_int_equal(io->close(io->context, fd), 0);
}

/* Restores the saved disk and flips one bit of the byte at `offset`. */
static void restore_and_flip(const char *path, uint64_t offset)
{
    restore_disk();
    sim_disk_flip(tested.disk, path, offset, (unsigned)(offset % 8));
}

/* Restores the saved disk and zeroes a range of the first segment. */
static void restore_and_zero(uint64_t from, uint64_t to)
{
    restore_disk();
    sim_disk_zero(tested.disk, FIRST_SEGMENT, from, to - from);
}

/* The open must fail with a message that names a file. */
static void expect_refused(void)
{
    assert_int_equal(try_open(), ERR_CORRUPT);
    assert_contains(tested.error.data, LOG_DIR "/");
}

/* The log must open with the entries 1 to `last`, and accept appends. */
static void expect_recovered(uint64_t last)
{
    open_log();
    assert_int_equal(tested.state.last_index, last);
    expect_groups(last);
    append_groups(last + 1, last + 1, 1);
    lose_power();
    assert_int_equal(tested.state.last_index, last + 1);
    assert_int_equal(tested.state.torn_bytes, 0);
    expect_entries(last + 1, last + 1, 1, LEN);
}

/* Flips each bit of a range of the first segment, one at a time. */
static void expect_each_flip_refused(uint64_t from, uint64_t to)
{
    for (uint64_t bit = 8 * from; bit < 8 * to; bit++) {
        sim_disk_flip(tested.disk, FIRST_SEGMENT, bit / 8, bit % 8);
        expect_refused();
        sim_disk_flip(tested.disk, FIRST_SEGMENT, bit / 8, bit % 8);
    }
}

TEST_F(a_last_group_that_is_cut_at_any_byte_is_dropped)
{
    save_groups(4);
    for (uint64_t len = offset_of(4); len < offset_of(5); len++) {
        restore_disk();
        sim_disk_cut(tested.disk, FIRST_SEGMENT, len);
        expect_recovered(3);
    }
}

TEST_F(a_last_group_with_zeros_from_any_byte_of_its_data_is_dropped)
{
    save_groups(4);
    for (uint64_t from = offset_of(4); from < offset_of(4) + HEADERS_BYTES + LEN; from++) {
        restore_and_zero(from, offset_of(5));
        expect_recovered(3);
    }
}

TEST_F(a_changed_bit_in_the_last_group_is_refused)
{
    save_groups(4);
    expect_each_flip_refused(offset_of(4), offset_of(5));
}

TEST_F(a_group_that_claims_a_huge_length_is_refused_even_in_a_file_of_that_length)
{
    const uint64_t length_at = offset_of(2) + 16;
    uint8_t length[4];
    struct log_group group;

    save_groups(4);
    assert_true(
        log_group_peek(bytes_of(FIRST_SEGMENT) + offset_of(2), offset_of(2), UINT64_MAX, &group));
    put_be32(length, UINT32_MAX / SECTOR * SECTOR);
    overwrite(FIRST_SEGMENT, length_at, length, sizeof length);
    assert_false(
        log_group_peek(bytes_of(FIRST_SEGMENT) + offset_of(2), offset_of(2), UINT64_MAX, &group));
    expect_refused();
}

#define SPARSE_SECTORS 7u
#define ZERO_SECTORS   (1u << 1 | 1u << 2 | 1u << 4 | 1u << 5)

/* Saves a log whose second and last group has sectors of zeros, which look like missing sectors. */
static void save_sparse_group(void)
{
    uint8_t data[(SPARSE_SECTORS - 1) * SECTOR] = {0};

    memset(data, 7, 100);
    memset(data + 3 * SECTOR, 7, 100);
    append_groups(1, 1, 1);
    append_data(2, RAFT_ENTRY_COMMAND, data, sizeof(data));
    save_disk();
}

TEST_F(a_changed_bit_in_a_last_group_with_zeros_is_refused)
{
    save_sparse_group();
    expect_each_flip_refused(offset_of(2), offset_of(2) + SPARSE_SECTORS * SECTOR);
}

TEST_F(a_last_group_that_lacks_any_set_of_its_sectors_is_dropped)
{
    save_sparse_group();
    for (unsigned missing = 1; missing < 1u << SPARSE_SECTORS; missing++) {
        restore_disk();
        for (unsigned i = 0; i < SPARSE_SECTORS; i++) {
            if ((missing >> i & 1u) != 0) {
                sim_disk_zero(tested.disk, FIRST_SEGMENT, offset_of(2) + i * SECTOR, SECTOR);
            }
        }
        if ((missing & ~ZERO_SECTORS) == 0) {
            open_log();
            assert_int_equal(tested.state.last_index, 2);
        } else {
            expect_recovered(1);
        }
    }
}

TEST_F(a_changed_truncation_is_refused_and_a_torn_one_leaves_the_entries)
{
    append_groups(1, 4, 1);
    assert_ok(log_truncate(tested.log, 3));
    save_disk();
    expect_each_flip_refused(offset_of(5), offset_of(5) + SECTOR);
    restore_and_zero(offset_of(5), offset_of(5) + SECTOR);
    expect_recovered(4);
}

TEST_F(a_changed_truncation_with_a_group_after_it_is_refused)
{
    append_groups(1, 4, 1);
    assert_ok(log_truncate(tested.log, 3));
    append_groups(3, 3, 1);
    close_log();
    expect_each_flip_refused(offset_of(5) + 30, offset_of(5) + 31);
}

TEST_F(a_changed_bit_after_the_last_group_loses_nothing)
{
    save_groups(4);
    for (uint64_t at = offset_of(5); at < offset_of(6); at++) {
        restore_and_flip(FIRST_SEGMENT, at);
        expect_recovered(4);
    }
}

TEST_F(a_changed_bit_at_any_byte_before_the_last_group_is_refused)
{
    save_groups(4);
    for (uint64_t at = 0; at < offset_of(4); at++) {
        restore_and_flip(FIRST_SEGMENT, at);
        expect_refused();
        expect_refused(); /* A refused start changes nothing. */
    }
}

TEST_F(a_changed_bit_in_the_last_group_of_an_older_segment_is_refused)
{
    save_groups(PER_SEGMENT + 3);
    assert_true(has_segment(PER_SEGMENT + 1));
    for (uint64_t at = offset_of(PER_SEGMENT); at < offset_of(PER_SEGMENT + 1); at += 11) {
        restore_and_flip(FIRST_SEGMENT, at);
        expect_refused();
    }
}

TEST_F(a_group_in_the_older_format_without_a_trailer_is_read_and_checked)
{
    uint8_t group[GROUP_BYTES];

    save_groups(4);
    memcpy(group, bytes_of(FIRST_SEGMENT) + offset_of(4), sizeof(group));
    group[GROUP_HEADER_BYTES + 29] = 0;
    memset(group + sizeof(group) - 16, 0, 16);
    put_be64(group, XXH3_64bits(group + 8, sizeof(group) - 8));
    overwrite(FIRST_SEGMENT, offset_of(4), group, sizeof(group));
    save_disk();
    expect_each_flip_refused(offset_of(4) + 300, offset_of(4) + 301);
    expect_recovered(4);
    for (uint64_t at = offset_of(4); at < offset_of(5); at += SECTOR) {
        restore_and_zero(at, at + SECTOR);
        expect_recovered(3);
    }
}

TEST_F(damaged_entries_and_all_later_ones_are_dropped_on_request)
{
    save_groups(2 * PER_SEGMENT + 2);
    restore_and_flip(FIRST_SEGMENT, offset_of(7) + 60);
    expect_refused();
    tested.options.give_up_damaged = true;
    open_log();
    assert_true(tested.state.gave_up);
    close_log();
    tested.options.give_up_damaged = false;
    expect_recovered(6);
}

TEST_F(a_missing_segment_between_others_is_refused)
{
    save_groups(2 * PER_SEGMENT + 2);
    assert_int_equal(tested.io.unlink(tested.io.context, segment_path(PER_SEGMENT + 1)), 0);
    expect_refused();
    assert_contains(tested.error.data, "gap");
}

TEST_F(a_segment_under_the_name_of_another_is_refused)
{
    save_groups(2);
    assert_int_equal(tested.io.rename(tested.io.context, FIRST_SEGMENT, segment_path(7)), 0);
    expect_refused();
}

TEST_F(a_copy_of_a_group_inside_a_torn_group_is_not_taken_for_a_group)
{
    uint8_t data[4 * SECTOR];

    append_groups(1, 2, 1);
    memset(data, 1, sizeof(data));
    /* This offset puts the copy at the start of a sector. */
    memcpy(data + SECTOR - HEADERS_BYTES, bytes_of(FIRST_SEGMENT) + offset_of(2), GROUP_BYTES);
    append_data(3, RAFT_ENTRY_COMMAND, data, sizeof(data));
    save_disk();
    restore_and_zero(offset_of(3), offset_of(3) + SECTOR);
    expect_recovered(2);
}

/* After a failed sync, some pages (chosen by the seed) stay readable but are never written to the disk. The restarted
 * process reads these pages, and may vote or acknowledge entries on their basis. So the start must make them
 * durable. */
TEST_F(an_entry_or_vote_that_a_start_shows_after_a_failed_sync_survives_power_loss)
{
    for (uint64_t seed = 0; seed < 32; seed++) {
        new_log(seed, SEGMENT_BYTES);
        append_groups(1, 2, 1);
        sim_disk_fail_at(tested.disk, 2, EIO);
        assert_int_equal(try_append(3, 3, 1, LEN), ERR_IO);
        restart();
        assert_int_equal(tested.state.last_index, 3);
        close_log();
        sim_disk_lose_unsynced(tested.disk);
        expect_recovered(3);

        new_log(seed, SEGMENT_BYTES);
        assert_ok(log_save_term(tested.log, 4, 1));
        sim_disk_fail_at(tested.disk, 4, EIO); /* after three slots */
        assert_int_equal(log_save_term(tested.log, 4, 2), ERR_IO);
        restart();
        assert_vote(4, 2);
        lose_power();
        assert_vote(4, 2);
    }
}

TEST_F(a_vote_record_that_is_torn_at_any_byte_is_the_old_or_the_new_one)
{
    uint8_t files[2][VOTE_BYTES];

    for (size_t i = 0; i < 2; i++) {
        assert_ok(log_save_term(tested.log, 7 + i, 1 + i));
        assert_int_equal(file_bytes(VOTE), sizeof(files[i]));
        memcpy(files[i], bytes_of(VOTE), sizeof(files[i]));
    }
    save_disk();
    for (size_t cut = 0; cut <= VOTE_BYTES; cut++) {
        for (size_t front = 0; front < 2; front++) {
            restore_disk();
            overwrite(VOTE, 0, files[1 - front], VOTE_BYTES);
            overwrite(VOTE, 0, files[front], cut);
            open_log();
            assert_in_range(tested.state.term, 7, 8);
            assert_int_equal(tested.state.vote, tested.state.term - 6);
        }
    }
}

TEST_F(a_vote_takes_one_sync_and_the_previous_one_survives_if_a_crash_ruins_all_its_sectors)
{
    uint8_t before[VOTE_BYTES];

    for (uint64_t saves = 1; saves <= 3; saves++) {
        for (uint64_t i = 0; i < saves; i++) {
            assert_ok(log_save_term(tested.log, 10 * saves + i, 1));
        }
        uint64_t syncs = sim_disk_sync_count(tested.disk);
        memcpy(before, bytes_of(VOTE), sizeof(before));
        assert_ok(log_save_term(tested.log, 10 * saves + 9, 2));
        assert_int_equal(sim_disk_sync_count(tested.disk), syncs + 1);
        for (size_t at = 0; at < VOTE_BYTES; at += SECTOR) {
            if (memcmp(before + at, bytes_of(VOTE) + at, SECTOR) != 0) {
                sim_disk_zero(tested.disk, VOTE, at, SECTOR);
            }
        }
        lose_power();
        assert_vote(11 * saves - 1, 1);
    }
}

/* ---- disks that lose durable data ---- */

TEST_F(the_vote_survives_two_bad_sectors_and_the_loss_of_all_but_its_first_slot)
{
    for (uint64_t term = 7; term < 10; term++) {
        assert_ok(log_save_term(tested.log, term, term % 3));
        save_disk();
        for (uint64_t at = 0; at < VOTE_BYTES; at += 11) {
            restore_and_flip(VOTE, at);
            sim_disk_zero(tested.disk, VOTE, at % VOTE_SLOTS * SECTOR, SECTOR);
            open_log();
            assert_vote(term, term % 3);
        }
        restore_disk();
        sim_disk_cut(tested.disk, VOTE, SECTOR + term);
        open_log();
        assert_vote(term, term % 3);
    }
}

static void expect_lost_vote(void)
{
    open_log();
    assert_true(tested.state.vote_is_lost);
    assert_vote(0, 0);
    close_log();
}

TEST_F(a_lost_vote_stays_lost_until_there_is_a_new_one)
{
    assert_ok(log_save_term(tested.log, 7, 1));
    close_log();
    for (uint64_t slot = 0; slot < VOTE_SLOTS; slot++) {
        sim_disk_flip(tested.disk, VOTE, slot * SECTOR + 20, 1);
    }
    expect_lost_vote();
    expect_lost_vote();
    sim_disk_zero(tested.disk, VOTE, 0, VOTE_BYTES);
    expect_lost_vote();
    sim_disk_cut(tested.disk, VOTE, 0);
    expect_lost_vote();
    assert_int_equal(tested.io.unlink(tested.io.context, VOTE), 0);
    expect_lost_vote();
    open_log();
    assert_ok(log_save_term(tested.log, 8, 2));
    lose_power();
    assert_false(tested.state.vote_is_lost);
    assert_vote(8, 2);
}

/* The log must end after `last`, and remember its former end until it has reached it again. */
static void expect_lost_entries(uint64_t last, uint64_t former_last)
{
    open_log();
    for (uint64_t i = last; i < former_last; i++) {
        assert_int_equal(tested.state.last_index, i);
        assert_int_equal(tested.state.lost_index, former_last);
        assert_int_equal(tested.state.lost_term, 1);
        append_groups(i + 1, i + 1, 1);
        restart();
    }
    assert_int_equal(tested.state.lost_index, 0);
}

TEST_F(a_log_without_its_last_groups_remembers_its_former_end)
{
    save_groups(5);
    for (uint64_t last = 0; last < 5; last++) {
        restore_and_zero(offset_of(last + 1), offset_of(6));
        expect_lost_entries(last, 5);
        restore_disk();
        sim_disk_cut(tested.disk, FIRST_SEGMENT, offset_of(last + 1));
        expect_lost_entries(last, 5);
    }
}

TEST_F(a_log_remembers_its_commit_index_unless_it_has_lost_entries)
{
    append_groups(1, 4, 1);
    assert_ok(log_save_commit(tested.log, 3));
    append_groups(5, 5, 1);
    restart();
    assert_int_equal(tested.state.commit_index, 3);
    save_disk();
    restore_and_zero(offset_of(5), offset_of(6));
    open_log();
    assert_int_equal(tested.state.commit_index, 0);
}

TEST_F(a_log_knows_whether_its_lost_entries_changed_the_members)
{
    append_groups(1, 2, 1);
    append_data(3, RAFT_ENTRY_MEMBERS, (uint8_t[LEN]){0}, LEN);
    append_groups(4, 5, 1);
    assert_ok(log_sync_end(tested.log));
    save_disk();
    for (uint64_t last = 1; last < 5; last++) {
        restore_and_zero(offset_of(last + 1), offset_of(6));
        open_log();
        lose_power();
        assert_int_equal(tested.state.last_index, last);
        assert_int_equal(tested.state.members_are_lost, last < 3);
    }
}

TEST_F(a_log_opens_although_the_record_of_its_end_is_damaged)
{
    append_groups(1, 3, 1);
    for (uint64_t at = 0, last = 3; at < SECTOR; at += 8, last++) {
        sim_disk_flip(tested.disk, LOG_DIR "/end", at, 3);
        restart();
        assert_int_equal(tested.state.last_index, last);
        assert_int_equal(tested.state.lost_index, 0);
        append_groups(last + 1, last + 1, 1);
    }
}

static int end_fd;

static int open_noting_end(void *context, const char *path, int flags, mode_t mode)
{
    int fd = sim_disk_io(tested.disk)->open(context, path, flags, mode);

    end_fd = strcmp(path, LOG_DIR "/end") == 0 ? fd : end_fd;
    return fd;
}

static ssize_t read_all_but_end(void *context, int fd, void *to, size_t len, off_t offset)
{
    if (fd == end_fd) {
        errno = EIO;
        return -1;
    }
    return sim_disk_io(tested.disk)->pread(context, fd, to, len, offset);
}

TEST_F(a_log_opens_although_the_record_of_its_end_cannot_be_read)
{
    append_groups(1, 3, 1);
    end_fd = -1;
    tested.io.open = open_noting_end;
    tested.io.pread = read_all_but_end;
    restart();
    assert_int_not_equal(end_fd, -1);
    assert_int_equal(tested.state.last_index, 3);
}

TEST_F(a_loss_that_the_leader_reports_is_remembered_until_an_entry_of_a_later_term)
{
    append_groups(1, 3, 1);
    assert_ok(log_save_end(tested.log, 7, 2));
    lose_power();
    assert_int_equal(tested.state.lost_index, 7);
    assert_int_equal(tested.state.lost_term, 2);
    assert_true(tested.state.members_are_lost);
    assert_ok(log_truncate(tested.log, 2));
    lose_power();
    assert_int_equal(tested.state.lost_index, 7);
    /* An entry of a later term clears `lost_index`, because the leader of that term has all committed entries. */
    append_groups(2, 2, 3);
    restart();
    assert_int_equal(tested.state.lost_index, 0);
}

TEST_F(a_read_reports_damage_that_appears_while_the_log_is_open)
{
    append_groups(1, 3, 1);
    sim_disk_flip(tested.disk, FIRST_SEGMENT, offset_of(2) + 100, 0);
    assert_int_equal(failed_read(2), ERR_CORRUPT);
}

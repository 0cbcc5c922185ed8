/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of starting a log with damaged files. A torn write is dropped; an entry that was durable is never dropped
 * silently (docs/consensus.md, "The log on disk").
 */
#include <inttypes.h>
#include <xxhash.h>

#include "common/limits.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test.h"

#define SEGMENT_BYTES (32u * KIB)
#define LEN           600u                      /* length of an entry */
#define GROUP_BYTES   (2u * LOG_FIXTURE_SECTOR) /* file space of one such entry */

static struct log_fixture env;

static int setup(void **state)
{
    *state = &env;
    log_fixture_init(&env, /* seed */ 2, SEGMENT_BYTES);
    log_fixture_open(&env);
    return 0;
}

FIXTURE(void, setup, log_fixture_teardown);

/* Groups of one entry each, from index 1, all of one term. */
static void append_groups(size_t count)
{
    for (uint64_t i = 1; i <= count; i++) {
        log_fixture_append(&env, i, 1, 1, LEN);
    }
}

static uint64_t offset_of(uint64_t index)
{
    return LOG_FIXTURE_FIRST_OFFSET + (index - 1) * GROUP_BYTES;
}

/* The open must fail with one sentence that names a file. */
static void check_refused(struct log_fixture *at)
{
    assert_int_equal(log_fixture_try_open(at), ERR_CORRUPT);
    assert_true(at->error.len > 0);
    assert_non_null(strstr((const char *)at->error.data, LOG_FIXTURE_FOLDER "/"));
}

/* The log must hold the entries 1..last and accept appends. */
static void check_recovered(struct log_fixture *at, uint64_t last)
{
    log_fixture_open(at);
    assert_int_equal(at->state.last_index, last);
    for (uint64_t i = 1; i <= last; i++) {
        log_fixture_check(at, i, 1, LEN);
    }
    log_fixture_append(at, last + 1, 1, 1, LEN);
    log_fixture_close(at);
    sim_disk_lose_unsynced(at->disk);
    log_fixture_open(at);
    assert_int_equal(at->state.last_index, last + 1);
    assert_int_equal(at->state.torn_bytes, 0);
    log_fixture_check(at, last + 1, 1, LEN);
}

TEST_F(cut_at_every_byte_of_the_last_group_leaves_the_groups_before)
{
    append_groups(4);
    log_fixture_close(&env);
    for (uint64_t len = offset_of(4); len < offset_of(5); len++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_cut(copy.disk, LOG_FIXTURE_SEGMENT, len);
        check_recovered(&copy, 3);
        log_fixture_done(&copy);
    }
}

TEST_F(zeros_from_every_byte_of_the_last_group_leave_the_groups_before)
{
    append_groups(4);
    log_fixture_close(&env);
    /* The loop stops at the last byte of the data; padding follows. */
    for (uint64_t from = offset_of(4); from < offset_of(4) + 48 + 32 + LEN; from++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_zero(copy.disk, LOG_FIXTURE_SEGMENT, from, offset_of(5) - from);
        check_recovered(&copy, 3);
        log_fixture_done(&copy);
    }
}

/* Gives the last group its own sectors of zeros, which look like missing sectors. Returns the end of the group. */
static uint64_t append_sparse_group(uint64_t index)
{
    uint8_t data[6 * LOG_FIXTURE_SECTOR] = {0};
    struct raft_entry *entry = NULL;

    memset(data, 7, 100);
    memset(data + 3 * LOG_FIXTURE_SECTOR, 7, 100);
    entry = raft_entry_new(RAFT_ENTRY_COMMAND, data, sizeof(data));
    assert_non_null(entry);
    entry->index = index;
    entry->term = 1;
    assert_int_equal(log_append(env.log, &entry, 1), ERR_OK);
    raft_entry_unref(entry);
    return offset_of(index) + 7 * (uint64_t)LOG_FIXTURE_SECTOR;
}

/* Flips each bit of [from, to), one at a time. */
static void check_changed_bits_are_refused(uint64_t from, uint64_t to)
{
    for (uint64_t at = from; at < to; at++) {
        for (unsigned bit = 0; bit < 8; bit++) {
            sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, at, bit);
            check_refused(&env);
            sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, at, bit);
        }
    }
}

TEST_F(changed_bit_in_the_last_group_is_refused)
{
    append_groups(4);
    log_fixture_close(&env);
    check_changed_bits_are_refused(offset_of(4), offset_of(5));
}

TEST_F(changed_bit_in_a_last_group_with_zeros_is_refused)
{
    uint64_t end = 0;

    append_groups(1);
    end = append_sparse_group(2);
    log_fixture_close(&env);
    check_changed_bits_are_refused(offset_of(2), end);
}

TEST_F(changed_bit_in_a_last_truncation_is_refused)
{
    append_groups(4);
    assert_int_equal(log_truncate(env.log, 3), ERR_OK);
    log_fixture_close(&env);
    check_changed_bits_are_refused(offset_of(5), offset_of(5) + LOG_FIXTURE_SECTOR);
}

TEST_F(a_changed_bit_after_the_last_group_loses_nothing)
{
    append_groups(4);
    log_fixture_close(&env);
    for (uint64_t at = offset_of(5); at < offset_of(6); at++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_flip(copy.disk, LOG_FIXTURE_SEGMENT, at, (unsigned)(at % 8));
        check_recovered(&copy, 4);
        log_fixture_done(&copy);
    }
}

/* Tries every subset of the group's sectors that were not zeros. */
TEST_F(last_group_without_some_of_its_sectors_is_dropped)
{
    const unsigned sectors = 7;
    const unsigned zeros =
        1u << 1 | 1u << 2 | 1u << 4 | 1u << 5; /* these were zeros from the start */

    append_groups(1);
    (void)append_sparse_group(2);
    log_fixture_close(&env);
    for (unsigned missing = 1; missing < 1u << sectors; missing++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        for (unsigned i = 0; i < sectors; i++) {
            if ((missing >> i & 1u) != 0) {
                sim_disk_zero(copy.disk, LOG_FIXTURE_SEGMENT,
                              offset_of(2) + (uint64_t)i * LOG_FIXTURE_SECTOR, LOG_FIXTURE_SECTOR);
            }
        }
        if ((missing & ~zeros) == 0) {
            log_fixture_open(&copy);
            assert_int_equal(copy.state.last_index, 2);
        } else {
            check_recovered(&copy, 1);
        }
        log_fixture_done(&copy);
    }
}

TEST_F(changed_bit_at_any_byte_before_the_last_group_is_refused)
{
    append_groups(4);
    log_fixture_close(&env);
    for (uint64_t at = 0; at < offset_of(4); at++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_flip(copy.disk, LOG_FIXTURE_SEGMENT, at, (unsigned)(at % 8));
        check_refused(&copy);
        /* A refused start changes nothing, so the second is refused too. */
        check_refused(&copy);
        log_fixture_done(&copy);
    }
}

TEST_F(changed_bit_in_the_last_group_of_an_older_segment_is_refused)
{
    uint64_t len = 0;
    uint64_t last = (SEGMENT_BYTES - LOG_FIXTURE_FIRST_OFFSET) / GROUP_BYTES;
    char second[64];

    append_groups(last + 3);
    log_fixture_close(&env);
    (void)snprintf(second, sizeof(second), "%s/%020" PRIu64 ".log", LOG_FIXTURE_FOLDER, last + 1);
    assert_non_null(sim_disk_bytes(env.disk, second, &len));
    for (uint64_t at = offset_of(last); at < offset_of(last + 1); at += 11) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_flip(copy.disk, LOG_FIXTURE_SEGMENT, at, (unsigned)(at % 8));
        check_refused(&copy);
        log_fixture_done(&copy);
    }
}

/* Makes three segments and returns the first index of the second and third. */
static void three_segments(uint64_t *second, uint64_t *third)
{
    uint64_t per_segment = (SEGMENT_BYTES - LOG_FIXTURE_FIRST_OFFSET) / GROUP_BYTES;

    append_groups(2 * per_segment + 2);
    *second = per_segment + 1;
    *third = 2 * per_segment + 1;
}

/* Rewrites the last group, which has one entry, in the format of older programs, without a trailer. */
static void make_old(uint64_t index)
{
    const struct log_io *io = sim_disk_io(env.disk);
    uint8_t group[GROUP_BYTES];
    uint64_t len = 0;
    uint64_t checksum = 0;
    int fd = -1;

    memcpy(group, sim_disk_bytes(env.disk, LOG_FIXTURE_SEGMENT, &len) + offset_of(index),
           sizeof(group));
    group[48 + 29] = 0;
    memset(group + sizeof(group) - 16, 0, 16);
    checksum = XXH3_64bits(group + 8, sizeof(group) - 8);
    for (size_t i = 0; i < 8; i++) {
        group[i] = (uint8_t)(checksum >> (56 - 8 * i));
    }
    fd = io->open(io->context, LOG_FIXTURE_SEGMENT, /* O_RDWR */ 2, 0);
    assert_int_equal(io->pwrite(io->context, fd, group, sizeof(group), (off_t)offset_of(index)),
                     sizeof(group));
    assert_int_equal(io->fdatasync(io->context, fd), 0);
    assert_int_equal(io->close(io->context, fd), 0);
}

TEST_F(a_group_without_a_trailer_is_read_and_checked)
{
    append_groups(4);
    log_fixture_close(&env);
    make_old(4);
    for (uint64_t sector = 0; sector < 2; sector++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_zero(copy.disk, LOG_FIXTURE_SEGMENT, offset_of(4) + sector * LOG_FIXTURE_SECTOR,
                      LOG_FIXTURE_SECTOR);
        check_recovered(&copy, 3);
        log_fixture_done(&copy);
    }
    sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, offset_of(4) + 300, 0);
    check_refused(&env);
    sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, offset_of(4) + 300, 0);
    check_recovered(&env, 4);
}

TEST_F(damaged_entries_and_all_later_ones_are_dropped_on_request)
{
    uint64_t second = 0;
    uint64_t third = 0;

    three_segments(&second, &third);
    log_fixture_close(&env);
    sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, offset_of(7) + 60, 3);
    check_refused(&env);
    env.give_up_damaged = true;
    log_fixture_open(&env);
    assert_true(env.state.gave_up);
    log_fixture_close(&env);
    env.give_up_damaged = false;
    check_recovered(&env, 6);
}

TEST_F(missing_segment_between_others_is_refused)
{
    const struct log_io *io = sim_disk_io(env.disk);
    uint64_t second = 0;
    uint64_t third = 0;
    char path[64];

    three_segments(&second, &third);
    log_fixture_close(&env);
    (void)snprintf(path, sizeof(path), "%s/%020" PRIu64 ".log", LOG_FIXTURE_FOLDER, second);
    assert_int_equal(io->unlink(io->context, path), 0);
    check_refused(&env);
    assert_non_null(strstr((const char *)env.error.data, "gap"));
}

TEST_F(segment_under_the_name_of_another_is_refused)
{
    const struct log_io *io = sim_disk_io(env.disk);

    append_groups(2);
    log_fixture_close(&env);
    assert_int_equal(io->rename(io->context, LOG_FIXTURE_SEGMENT, "/log/00000000000000000007.log"),
                     0);
    check_refused(&env);
}

TEST_F(copy_of_a_group_within_a_torn_group_is_no_group)
{
    uint8_t data[4 * LOG_FIXTURE_SECTOR];
    struct raft_entry *entry = NULL;
    const uint8_t *bytes = NULL;
    uint64_t len = 0;

    append_groups(2);
    /* This puts the copy at the start of a sector, after the headers of group and entry. */
    memset(data, 1, sizeof(data));
    bytes = sim_disk_bytes(env.disk, LOG_FIXTURE_SEGMENT, &len);
    memcpy(data + LOG_FIXTURE_SECTOR - 48 - 32, bytes + offset_of(2), GROUP_BYTES);
    entry = raft_entry_new(RAFT_ENTRY_COMMAND, data, sizeof(data));
    assert_non_null(entry);
    entry->index = 3;
    entry->term = 1;
    assert_int_equal(log_append(env.log, &entry, 1), ERR_OK);
    raft_entry_unref(entry);
    log_fixture_close(&env);
    sim_disk_zero(env.disk, LOG_FIXTURE_SEGMENT, offset_of(3), LOG_FIXTURE_SECTOR);
    check_recovered(&env, 2);
}

TEST_F(torn_truncation_leaves_the_entries)
{
    append_groups(4);
    assert_int_equal(log_truncate(env.log, 3), ERR_OK);
    log_fixture_close(&env);
    sim_disk_zero(env.disk, LOG_FIXTURE_SEGMENT, offset_of(5), LOG_FIXTURE_SECTOR);
    check_recovered(&env, 4);
}

TEST_F(a_changed_truncation_with_a_group_after_it_is_refused)
{
    append_groups(4);
    assert_int_equal(log_truncate(env.log, 3), ERR_OK);
    log_fixture_append(&env, 3, 1, 1, LEN);
    log_fixture_close(&env);
    sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, offset_of(5) + 30, 0);
    check_refused(&env);
}

/* The seed of the disk decides which sectors a failed sync loses. */
#define SEEDS 32u

TEST_F(entries_shown_after_a_failed_sync_survive_power_loss)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        log_fixture_done(&env);
        log_fixture_init(&env, seed, SEGMENT_BYTES);
        log_fixture_open(&env);
        append_groups(2);
        /* The sync of the group fails: its pages stay readable and are never written. */
        sim_disk_fail_at(env.disk, 2, /* EIO */ 5);
        assert_int_equal(log_fixture_try_append(env.log, 3, 1, 1, LEN), ERR_IO);
        log_fixture_close(&env);
        log_fixture_open(&env);
        /* The restarted process sees the group, and may vote and acknowledge because of it. */
        assert_int_equal(env.state.last_index, 3);
        log_fixture_close(&env);
        sim_disk_lose_unsynced(env.disk);
        check_recovered(&env, 3);
    }
}

TEST_F(vote_shown_after_a_failed_sync_survives_power_loss)
{
    for (uint64_t seed = 0; seed < SEEDS; seed++) {
        log_fixture_done(&env);
        log_fixture_init(&env, seed, SEGMENT_BYTES);
        log_fixture_open(&env);
        assert_int_equal(log_save_term(env.log, 4, 1), ERR_OK);
        sim_disk_fail_at(env.disk, 2, /* EIO */ 5);
        assert_int_equal(log_save_term(env.log, 4, 2), ERR_IO);
        log_fixture_close(&env);
        log_fixture_open(&env);
        assert_int_equal(env.state.vote, 2);
        log_fixture_close(&env);
        sim_disk_lose_unsynced(env.disk);
        log_fixture_open(&env);
        assert_int_equal(env.state.vote, 2);
    }
}

TEST_F(vote_record_torn_at_any_byte_is_the_old_or_the_new_one)
{
    uint8_t before[2 * LOG_FIXTURE_SECTOR];
    uint8_t after[2 * LOG_FIXTURE_SECTOR];
    uint64_t len = 0;

    assert_int_equal(log_save_term(env.log, 7, 1), ERR_OK);
    memcpy(before, sim_disk_bytes(env.disk, "/log/vote", &len), sizeof(before));
    assert_int_equal(len, sizeof(before));
    assert_int_equal(log_save_term(env.log, 8, 2), ERR_OK);
    memcpy(after, sim_disk_bytes(env.disk, "/log/vote", &len), sizeof(after));
    log_fixture_close(&env);
    for (size_t cut = 0; cut <= sizeof(before); cut++) {
        for (int reversed = 0; reversed < 2; reversed++) {
            struct log_fixture copy;
            log_fixture_copy(&copy, &env);
            const struct log_io *io = sim_disk_io(copy.disk);
            int fd = io->open(io->context, "/log/vote", /* O_RDWR */ 2, 0);
            uint8_t *front = reversed != 0 ? before : after;
            uint8_t *back = reversed != 0 ? after : before;
            assert_int_equal(io->pwrite(io->context, fd, front, cut, 0), cut);
            assert_int_equal(
                io->pwrite(io->context, fd, back + cut, sizeof(before) - cut, (off_t)cut),
                sizeof(before) - cut);
            assert_int_equal(io->close(io->context, fd), 0);
            log_fixture_open(&copy);
            assert_in_range(copy.state.term, 7, 8);
            assert_int_equal(copy.state.vote, copy.state.term - 6);
            log_fixture_done(&copy);
        }
    }
}

/* ---- disks that lose durable data ---- */

TEST_F(one_bad_sector_loses_no_vote)
{
    for (uint64_t term = 7; term < 10; term++) {
        assert_int_equal(log_save_term(env.log, term, term % 3), ERR_OK);
        log_fixture_close(&env);
        for (uint64_t at = 0; at < 2ul * LOG_FIXTURE_SECTOR; at += 5) {
            struct log_fixture copy;
            log_fixture_copy(&copy, &env);
            sim_disk_flip(copy.disk, "/log/vote", at, (unsigned)at % 8);
            log_fixture_open(&copy);
            assert_int_equal(copy.state.term, term);
            assert_int_equal(copy.state.vote, term % 3);
            log_fixture_done(&copy);
        }
        log_fixture_open(&env);
    }
}

TEST_F(a_vote_file_of_one_slot_has_the_vote)
{
    for (uint64_t term = 7; term < 10; term++) {
        assert_int_equal(log_save_term(env.log, term, term % 3), ERR_OK);
        log_fixture_close(&env);
        sim_disk_cut(env.disk, "/log/vote", LOG_FIXTURE_SECTOR + term);
        log_fixture_open(&env);
        assert_int_equal(env.state.term, term);
        assert_int_equal(env.state.vote, term % 3);
    }
}

static void check_vote_is_lost(struct log_fixture *at)
{
    log_fixture_open(at);
    assert_true(at->state.vote_is_lost);
    assert_int_equal(at->state.term, 0);
    log_fixture_close(at);
}

TEST_F(a_lost_vote_stays_lost_until_there_is_a_new_one)
{
    const struct log_io *io = sim_disk_io(env.disk);

    assert_int_equal(log_save_term(env.log, 7, 1), ERR_OK);
    log_fixture_close(&env);
    for (uint64_t slot = 0; slot < 2; slot++) {
        sim_disk_flip(env.disk, "/log/vote", slot * LOG_FIXTURE_SECTOR + 20, 1);
    }
    check_vote_is_lost(&env);
    check_vote_is_lost(&env);
    sim_disk_zero(env.disk, "/log/vote", 0, 2ul * LOG_FIXTURE_SECTOR);
    check_vote_is_lost(&env);
    sim_disk_cut(env.disk, "/log/vote", 0);
    check_vote_is_lost(&env);
    assert_int_equal(io->unlink(io->context, "/log/vote"), 0);
    check_vote_is_lost(&env);
    log_fixture_open(&env);
    assert_int_equal(log_save_term(env.log, 8, 2), ERR_OK);
    log_fixture_reopen(&env);
    assert_false(env.state.vote_is_lost);
    assert_int_equal(env.state.term, 8);
    assert_int_equal(env.state.vote, 2);
}

/* The log must end after `last`, and remember its former end until it has reached it again. */
static void check_lost(struct log_fixture *at, uint64_t last, uint64_t had)
{
    for (uint64_t i = last; i < had; i++) {
        log_fixture_open(at);
        assert_int_equal(at->state.last_index, i);
        assert_int_equal(at->state.lost_index, had);
        assert_int_equal(at->state.lost_term, 1);
        log_fixture_append(at, i + 1, 1, 1, LEN);
        log_fixture_close(at);
    }
    log_fixture_open(at);
    assert_int_equal(at->state.lost_index, 0);
}

TEST_F(a_log_without_its_last_groups_remembers_its_former_end)
{
    append_groups(5);
    log_fixture_close(&env);
    for (uint64_t last = 0; last < 5; last++) {
        struct log_fixture copy;
        log_fixture_copy(&copy, &env);
        sim_disk_zero(copy.disk, LOG_FIXTURE_SEGMENT, offset_of(last + 1),
                      offset_of(6) - offset_of(last + 1));
        check_lost(&copy, last, 5);
        log_fixture_done(&copy);
        log_fixture_copy(&copy, &env);
        sim_disk_cut(copy.disk, LOG_FIXTURE_SEGMENT, offset_of(last + 1));
        check_lost(&copy, last, 5);
        log_fixture_done(&copy);
    }
}

/* True if a copy of the closed log, with zeros after entry `last`, reports lost members. */
static bool loses_members(uint64_t last, uint64_t had)
{
    struct log_fixture copy;

    log_fixture_copy(&copy, &env);
    sim_disk_zero(copy.disk, LOG_FIXTURE_SEGMENT, offset_of(last + 1),
                  offset_of(had + 1) - offset_of(last + 1));
    log_fixture_open(&copy);
    log_fixture_reopen(&copy);
    assert_int_equal(copy.state.last_index, last);
    bool are_lost = copy.state.members_are_lost;
    log_fixture_done(&copy);
    return are_lost;
}

TEST_F(a_log_knows_whether_its_lost_entries_changed_the_members)
{
    static const uint8_t data[LEN];
    struct raft_entry *entry = raft_entry_new(RAFT_ENTRY_MEMBERS, data, LEN);

    append_groups(2);
    entry->index = 3;
    entry->term = 1;
    assert_int_equal(log_append(env.log, &entry, 1), ERR_OK);
    raft_entry_unref(entry);
    log_fixture_append(&env, 4, 1, 1, LEN);
    log_fixture_append(&env, 5, 1, 1, LEN);
    assert_int_equal(log_sync_end(env.log), ERR_OK);
    log_fixture_close(&env);
    for (uint64_t last = 1; last < 5; last++) {
        assert_int_equal(loses_members(last, 5), last < 3);
    }
}

TEST_F(a_log_opens_although_the_second_copy_of_its_end_is_damaged)
{
    append_groups(3);
    for (uint64_t at = 0; at < LOG_FIXTURE_SECTOR; at += 8) {
        log_fixture_close(&env);
        sim_disk_flip(env.disk, "/log/end", at, 3);
        log_fixture_open(&env);
        assert_int_equal(env.state.last_index, 3 + at / 8);
        assert_int_equal(env.state.lost_index, 0);
        log_fixture_append(&env, 4 + at / 8, 1, 1, LEN);
    }
}

TEST_F(the_end_of_lost_entries_that_the_leader_reports_is_durable)
{
    append_groups(3);
    assert_int_equal(log_save_end(env.log, 7, 2), ERR_OK);
    log_fixture_close(&env);
    sim_disk_lose_unsynced(env.disk);
    log_fixture_open(&env);
    assert_int_equal(env.state.lost_index, 7);
    assert_int_equal(env.state.lost_term, 2);
    assert_true(env.state.members_are_lost);
    /* A truncation does not end the loss. An entry of a later leader does, because that leader has all committed
     * entries. */
    assert_int_equal(log_truncate(env.log, 2), ERR_OK);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.lost_index, 7);
    log_fixture_append(&env, 2, 1, 3, LEN);
    log_fixture_close(&env);
    log_fixture_open(&env);
    assert_int_equal(env.state.lost_index, 0);
}

TEST_F(the_reader_reports_damage_that_appears_while_running)
{
    struct raft_entry *entry = NULL;
    size_t count = 0;

    append_groups(3);
    sim_disk_flip(env.disk, LOG_FIXTURE_SEGMENT, offset_of(2) + 100, 0);
    assert_int_equal(log_read(env.log, 2, 1000, 1, &entry, &count), ERR_CORRUPT);
    assert_int_equal(count, 0);
}

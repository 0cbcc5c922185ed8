/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/log on a disk that is full or nearly so: the reserve, work that is done again,
 * the start, and the reports to the replica (docs/consensus.md, "Disk space").
 */
#include <errno.h>
#include <inttypes.h>

#include "common/limits.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test.h"

#define SEGMENT_BYTES (16u * KIB)
#define RESERVE_BYTES (SEGMENT_BYTES / 4)
#define RESERVE       LOG_FIXTURE_FOLDER "/reserve"
#define VOTE_BYTES    1024u
#define LEN           900u
#define GROUP_BYTES   (2u * LOG_FIXTURE_SECTOR)

static struct log_fixture env;

static int setup(void **state)
{
    *state = &env;
    log_fixture_init(&env, /* seed */ 4, SEGMENT_BYTES);
    log_fixture_open(&env);
    return 0;
}

FIXTURE(void, setup, log_fixture_teardown);

static uint64_t reserve_bytes(struct log_fixture *at)
{
    uint64_t len = 0;

    (void)sim_disk_bytes(at->disk, RESERVE, &len);
    return len;
}

static bool is_low(struct log_fixture *at)
{
    bool low = false;

    assert_int_equal(log_check_space(at->log, &low), ERR_OK);
    return low;
}

/* Appends entries of one group each until there is no space; returns the next index. */
static uint64_t fill(struct log_fixture *at, uint64_t index)
{
    enum err err = ERR_OK;

    while (err == ERR_OK) {
        assert_true(index < 1000);
        err = log_fixture_try_append(at->log, index, 1, 1, LEN);
        index += err == ERR_OK;
    }
    assert_int_equal(err, ERR_NO_SPACE);
    return index;
}

static void check_entries(struct log_fixture *at, uint64_t last)
{
    assert_int_equal(log_last_index(at->log), last);
    for (uint64_t i = 1; i <= last; i++) {
        log_fixture_check(at, i, 1, LEN);
    }
}

TEST_F(new_log_has_a_reserve)
{
    assert_int_equal(reserve_bytes(&env), RESERVE_BYTES);
    assert_false(is_low(&env));
    log_fixture_reopen(&env);
    assert_int_equal(reserve_bytes(&env), RESERVE_BYTES);
    assert_false(is_low(&env));
}

TEST_F(reserve_takes_entries_when_the_disk_is_full)
{
    uint64_t index = 1;

    sim_disk_set_space(env.disk, 4ul * SEGMENT_BYTES);
    while (reserve_bytes(&env) > 0) {
        assert_true(index < 1000);
        log_fixture_append(&env, index, 1, 1, LEN);
        index++;
    }
    assert_true(is_low(&env));
    uint64_t end = fill(&env, index);
    assert_true(end + 1 - index >= RESERVE_BYTES / GROUP_BYTES);
    check_entries(&env, end - 1);
    assert_true(is_low(&env));
    log_fixture_reopen(&env);
    check_entries(&env, end - 1);
}

TEST_F(entries_that_found_no_space_are_appended_when_there_is_some)
{
    uint64_t index = 0;

    sim_disk_set_space(env.disk, 4ul * SEGMENT_BYTES);
    index = fill(&env, 1);
    for (unsigned i = 0; i < 3; i++) {
        assert_int_equal(log_fixture_try_append(env.log, index, 5, 1, LEN), ERR_NO_SPACE);
    }
    check_entries(&env, index - 1);
    sim_disk_set_space(env.disk, 0);
    log_fixture_append(&env, index, 1, 1, LEN);
    log_fixture_append(&env, index + 1, 7, 1, LEN);
    assert_false(is_low(&env));
    assert_int_equal(reserve_bytes(&env), RESERVE_BYTES);
    log_fixture_reopen(&env);
    check_entries(&env, index + 7);
}

TEST_F(compaction_brings_the_reserve_back)
{
    uint64_t index = 0;

    sim_disk_set_space(env.disk, 6ul * SEGMENT_BYTES);
    index = fill(&env, 1);
    assert_int_equal(log_compact(env.log, index / 2), ERR_OK);
    assert_false(is_low(&env));
    assert_true(reserve_bytes(&env) > 0);
    log_fixture_append(&env, index, 2, 1, LEN);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, index + 1);
    assert_int_equal(log_compact(env.log, index + 2), ERR_OK);
    assert_int_equal(log_last_index(env.log), index + 1);
}

TEST_F(truncation_on_a_full_disk_is_done_when_there_is_space)
{
    uint64_t index = 0;
    uint64_t term = 0;

    /* The truncation's group will find no space, because the segment ends where the disk does. */
    sim_disk_set_space(env.disk, 2ul * SEGMENT_BYTES + VOTE_BYTES);
    index = fill(&env, 1);
    uint64_t cut = index - 1;
    uint64_t used = 0;
    sim_disk_set_space(env.disk, 1);
    assert_int_equal(log_truncate(env.log, cut), ERR_NO_SPACE);
    assert_int_equal(log_term(env.log, cut, &term), ERR_NO_NODE);
    assert_int_equal(log_truncate(env.log, cut), ERR_NO_SPACE);
    (void)sim_disk_bytes(env.disk, LOG_FIXTURE_SEGMENT, &used);
    assert_true(used > 0);
    /* Until the truncation succeeds, a restart may bring the entry back. */
    struct log_fixture copy;
    log_fixture_copy(&copy, &env);
    sim_disk_set_space(copy.disk, 0);
    log_fixture_open(&copy);
    check_entries(&copy, cut);
    log_fixture_done(&copy);
    sim_disk_set_space(env.disk, 0);
    assert_int_equal(log_truncate(env.log, cut), ERR_OK);
    log_fixture_append(&env, cut, 1, 9, LEN);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, cut);
    log_fixture_check(&env, cut, 9, LEN);
}

/* ---- each call ---- */

/* Does a step again as long as there is no space. */
#define AGAIN(err, step) \
    do {                 \
        (err) = (step);  \
    } while ((err) == ERR_NO_SPACE)

static enum err append_again(struct log_fixture *at, uint64_t first, uint64_t last, uint64_t term)
{
    enum err err = ERR_OK;

    for (uint64_t i = first; i <= last && err == ERR_OK; i++) {
        AGAIN(err, log_fixture_try_append(at->log, i, 1, term, LEN));
    }
    return err;
}

static enum err some_work(struct log_fixture *at)
{
    enum err err = append_again(at, 1, 40, 1);

    if (err == ERR_OK) {
        AGAIN(err, log_save_term(at->log, 5, 3));
    }
    if (err == ERR_OK) {
        AGAIN(err, log_truncate(at->log, 20));
    }
    if (err == ERR_OK) {
        err = append_again(at, 20, 40, 2);
    }
    if (err == ERR_OK) {
        AGAIN(err, log_compact(at->log, 41));
    }
    if (err == ERR_OK) {
        err = append_again(at, 41, 42, 2);
    }
    if (err == ERR_OK) {
        AGAIN(err, log_reset(at->log, 90, 3));
    }
    return err == ERR_OK ? append_again(at, 91, 92, 4) : err;
}

/* Makes the nth call of some work fail with ENOSPC. Returns whether there was such a call, and how the work ended. */
static bool find_no_space_at(uint64_t nth, bool has_reserve, enum err *out_err)
{
    struct log_fixture at;
    bool low = false;

    log_fixture_init(&at, nth, SEGMENT_BYTES);
    log_fixture_open(&at);
    if (has_reserve) {
        assert_int_equal(log_check_space(at.log, &low), ERR_OK);
    } else {
        /* Use up the reserve, so that ENOSPC reaches the caller. */
        sim_disk_set_space(at.disk, 1);
        assert_int_equal(log_fixture_try_append(at.log, 1, 18, 1, LEN), ERR_NO_SPACE);
        sim_disk_set_space(at.disk, 0);
        assert_int_equal(reserve_bytes(&at), 0);
    }
    uint64_t calls = sim_disk_calls(at.disk);
    sim_disk_fail_at(at.disk, nth, ENOSPC);
    enum err err = some_work(&at);
    bool is_met = sim_disk_calls(at.disk) - calls >= nth;
    sim_disk_fail_at(at.disk, 0, 0);
    log_fixture_reopen(&at);
    if (err == ERR_OK) {
        assert_int_equal(at.state.first_index, 91);
        assert_int_equal(at.state.before_term, 3);
        log_fixture_check(&at, 92, 4, LEN);
        assert_int_equal(at.state.vote, 3);
    }
    log_fixture_done(&at);
    *out_err = err;
    return is_met;
}

TEST_F(each_call_that_finds_no_space_is_survived_or_ends_the_log)
{
    for (int has_reserve = 0; has_reserve <= 1; has_reserve++) {
        unsigned survived = 0;
        unsigned ended = 0;
        enum err err = ERR_OK;
        for (uint64_t nth = 1; find_no_space_at(nth, has_reserve != 0, &err); nth++) {
            /* A failed sync loses its data, whatever the reason. */
            assert_true(err == ERR_OK || err == ERR_IO);
            survived += err == ERR_OK;
            ended += err != ERR_OK;
        }
        assert_true(survived > 60);
        assert_true(ended > 60);
    }
}

/* ---- the start ---- */

TEST_F(full_disk_does_not_keep_the_log_from_opening)
{
    uint64_t last = 0;

    sim_disk_set_space(env.disk, 4ul * SEGMENT_BYTES);
    last = fill(&env, 1) - 1;
    assert_int_equal(reserve_bytes(&env), 0);
    assert_int_equal(log_save_term(env.log, 8, 2), ERR_OK);
    /* The vote record needs its space twice, the tail none: it is written in place. */
    sim_disk_set_space(env.disk, 4ul * SEGMENT_BYTES + VOTE_BYTES);
    for (unsigned i = 0; i < 3; i++) {
        log_fixture_reopen(&env);
        assert_int_equal(env.state.term, 8);
        check_entries(&env, last);
        assert_true(is_low(&env));
    }
    sim_disk_set_space(env.disk, 0);
    log_fixture_append(&env, last + 1, 1, 1, LEN);
    log_fixture_reopen(&env);
    check_entries(&env, last + 1);
}

TEST_F(start_on_a_full_disk_uses_the_reserve)
{
    uint64_t used = 0;

    log_fixture_append(&env, 1, 3, 1, LEN);
    used = VOTE_BYTES + SEGMENT_BYTES + RESERVE_BYTES;
    sim_disk_set_space(env.disk, used);
    log_fixture_reopen(&env);
    check_entries(&env, 3);
    /* The reserve was released, and made again from the remaining space. */
    assert_in_range(reserve_bytes(&env), 1, RESERVE_BYTES - 1);
}

/* The last sync failed, so the group is visible but not durable. The start then has no space for a new tail. */
TEST_F(a_start_in_place_makes_the_visible_entries_durable)
{
    unsigned failures = 0;

    for (uint64_t seed = 0; seed < 16; seed++) {
        bool had_failure = true;
        for (uint64_t nth = 1; had_failure; nth++) {
            struct log_fixture at;
            log_fixture_init(&at, seed * 1000 + nth, SEGMENT_BYTES);
            log_fixture_open(&at);
            log_fixture_append(&at, 1, 1, 1, LEN);
            log_fixture_append(&at, 2, 1, 1, LEN);
            sim_disk_fail_at(at.disk, 2, EIO);
            assert_int_equal(log_fixture_try_append(at.log, 3, 1, 1, LEN), ERR_IO);
            log_fixture_close(&at);
            sim_disk_set_space(at.disk, 1);
            log_fixture_close(&at);
            /* There is space only for the vote. */
            sim_disk_set_space(at.disk, SEGMENT_BYTES + 2 * VOTE_BYTES);
            sim_disk_fail_at(at.disk, nth, EIO);
            enum err err = log_fixture_try_open(&at);
            failures += err != ERR_OK;
            had_failure = !sim_disk_will_fail(at.disk);
            if (err == ERR_OK) {
                assert_int_equal(at.state.last_index, 3);
            }
            log_fixture_close(&at);
            sim_disk_crash(at.disk);
            sim_disk_set_space(at.disk, 0);
            log_fixture_open(&at);
            assert_in_range(at.state.last_index, err == ERR_OK ? 3 : 2, 3);
            check_entries(&at, at.state.last_index);
            log_fixture_append(&at, at.state.last_index + 1, 1, 1, LEN);
            log_fixture_done(&at);
        }
    }
    assert_true(failures > 100);
}

TEST_F(torn_group_is_dropped_in_place_too)
{
    log_fixture_append(&env, 1, 1, 1, LEN);
    log_fixture_append(&env, 2, 1, 1, LEN);
    log_fixture_close(&env);
    sim_disk_zero(env.disk, LOG_FIXTURE_SEGMENT, LOG_FIXTURE_FIRST_OFFSET + GROUP_BYTES,
                  LOG_FIXTURE_SECTOR);
    sim_disk_set_space(env.disk, SEGMENT_BYTES + 2 * VOTE_BYTES);
    log_fixture_open(&env);
    assert_int_equal(env.state.torn_bytes, GROUP_BYTES);
    check_entries(&env, 1);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.torn_bytes, 0);
    check_entries(&env, 1);
    sim_disk_set_space(env.disk, 0);
    log_fixture_append(&env, 2, 1, 1, LEN);
    log_fixture_reopen(&env);
    check_entries(&env, 2);
}

/* ---- figures ---- */

static uint64_t told_total;
static uint64_t told_free;
static int told_result;

static int tell_space(void *context, const char *folder, uint64_t *out_total, uint64_t *out_free)
{
    (void)context;
    assert_string_equal(folder, LOG_FIXTURE_FOLDER);
    *out_total = told_total;
    *out_free = told_free;
    errno = EIO;
    return told_result;
}

static int reserve_nothing(void *context, int fd, off_t offset, off_t len)
{
    (void)context;
    (void)fd;
    (void)offset;
    (void)len;
    errno = EOPNOTSUPP;
    return -1;
}

TEST_F(space_is_low_below_its_bound_and_enough_a_quarter_above)
{
    static struct log_io io;

    log_fixture_close(&env);
    io = *sim_disk_io(env.disk);
    io.space = tell_space;
    env.io = &io;
    told_result = 0;
    told_total = 100 * LOG_LOW_SPACE_BYTES;
    told_free = LOG_LOW_SPACE_BYTES;
    log_fixture_open(&env);
    assert_false(is_low(&env));
    told_free = LOG_LOW_SPACE_BYTES - 1;
    assert_true(is_low(&env));
    assert_int_equal(reserve_bytes(&env), RESERVE_BYTES); /* for callers that find no space */
    told_free = LOG_LOW_SPACE_BYTES;
    assert_true(is_low(&env));
    told_free = LOG_LOW_SPACE_BYTES / 4 * 5;
    assert_false(is_low(&env));
    told_free = LOG_LOW_SPACE_BYTES;
    assert_false(is_low(&env));
    /* A small file system has a lower threshold. */
    told_total = 1600 * KIB;
    told_free = 100 * KIB;
    assert_false(is_low(&env));
    told_free = 100 * KIB - 1;
    assert_true(is_low(&env));
    told_result = -1;
    bool low = false;
    assert_int_equal(log_check_space(env.log, &low), ERR_IO);
    told_result = 0;
}

TEST_F(space_is_not_low_just_because_the_file_system_cannot_reserve)
{
    static struct log_io io;

    log_fixture_done(&env);
    log_fixture_init(&env, 1, SEGMENT_BYTES);
    io = *sim_disk_io(env.disk);
    io.fallocate = reserve_nothing;
    env.io = &io;
    log_fixture_open(&env);
    assert_false(is_low(&env));
    for (uint64_t i = 1; i <= 30; i++) {
        log_fixture_append(&env, i, 1, 1, LEN);
    }
    log_fixture_reopen(&env);
    check_entries(&env, 30);
    assert_false(is_low(&env));
}

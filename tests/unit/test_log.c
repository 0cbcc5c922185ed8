/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/log: appending, reading, truncating, segments, and the {term, vote} record,
 * without damage. Damage is in test_log_recover.c, faults at random in test_log_random.c.
 */
#include <unistd.h>

#include "common/limits.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/test.h"

#define SEGMENT_BYTES (64u * KIB)

static struct log_fixture env;

static int setup(void **state)
{
    *state = &env;
    log_fixture_init(&env, /* seed */ 1, SEGMENT_BYTES);
    log_fixture_open(&env);
    return 0;
}

FIXTURE(void, setup, log_fixture_teardown);

static size_t segment_count_of_disk(void)
{
    size_t count = 0;

    for (uint64_t index = 1; index < 10000; index++) {
        char path[64];
        uint64_t len = 0;
        (void)snprintf(path, sizeof(path), "%s/%020zu.log", LOG_FIXTURE_FOLDER, (size_t)index);
        count += sim_disk_bytes(env.disk, path, &len) != NULL;
    }
    return count;
}

TEST_F(new_log_is_empty)
{
    struct raft_entry *entry = NULL;
    size_t count = 7;
    uint64_t term = 0;

    assert_int_equal(env.state.term, 0);
    assert_int_equal(env.state.vote, 0);
    assert_int_equal(env.state.first_index, 1);
    assert_int_equal(env.state.last_index, 0);
    assert_int_equal(log_read(env.log, 1, 100, 1, &entry, &count), ERR_NO_NODE);
    assert_int_equal(count, 0);
    assert_int_equal(log_term(env.log, 0, &term), ERR_OK);
    assert_int_equal(term, 0);
    assert_int_equal(log_term(env.log, 1, &term), ERR_NO_NODE);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.first_index, 1);
    assert_int_equal(env.state.last_index, 0);
}

TEST_F(appended_entries_survive_power_loss)
{
    log_fixture_append(&env, 1, 3, 1, 100);
    log_fixture_append(&env, 4, 1, 2, 0);
    log_fixture_append(&env, 5, 2, 2, 5000);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.first_index, 1);
    assert_int_equal(env.state.last_index, 6);
    assert_int_equal(env.state.last_term, 2);
    assert_int_equal(env.state.last_time_ns, 6000000000);
    assert_int_equal(env.state.torn_bytes, 0);
    for (uint64_t i = 1; i <= 3; i++) {
        log_fixture_check(&env, i, 1, 100);
    }
    log_fixture_check(&env, 4, 2, 0);
    log_fixture_check(&env, 5, 2, 5000);
    log_fixture_check(&env, 6, 2, 5000);
}

TEST_F(entries_that_fit_one_group_cost_one_sync)
{
    uint64_t syncs = sim_disk_sync_count(env.disk);

    log_fixture_append(&env, 1, 100, 1, 100);
    assert_int_equal(sim_disk_sync_count(env.disk), syncs + 1);
}

static uint64_t write_end;

static ssize_t note_write(void *context, int fd, const void *from, size_t len, off_t offset)
{
    uint64_t end = (uint64_t)offset + len;

    write_end = end > write_end ? end : write_end;
    return sim_disk_io(env.disk)->pwrite(context, fd, from, len, offset);
}

/* Each first write to reserved space makes the next fdatasync of a real file system slower. */
TEST_F(small_groups_rarely_reach_space_that_was_never_written)
{
    static struct log_io io;
    size_t reached = 0;
    uint64_t len = 0;

    log_fixture_done(&env);
    log_fixture_init(&env, /* seed */ 1, 4 * SEGMENT_BYTES);
    io = *sim_disk_io(env.disk);
    io.pwrite = note_write;
    env.io = &io;
    log_fixture_open(&env);
    write_end = 0;
    for (uint64_t i = 1; i <= 500; i++) {
        uint64_t before = write_end;
        log_fixture_append(&env, i, 1, 1, 100);
        reached += write_end > before ? 1 : 0;
    }
    assert_int_equal(reached, 4);
    (void)sim_disk_bytes(env.disk, LOG_FIXTURE_SEGMENT, &len);
    assert_int_equal(len, 4 * SEGMENT_BYTES);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, 500);
    log_fixture_check(&env, 500, 1, 100);
}

TEST_F(entries_beyond_a_group_are_written_as_several)
{
    uint64_t syncs = sim_disk_sync_count(env.disk);

    /* Three such entries fit into a group; four do not. */
    log_fixture_append(&env, 1, 7, 1, FILE_BYTES_MAX);
    assert_true(sim_disk_sync_count(env.disk) >= syncs + 3);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, 7);
    for (uint64_t i = 1; i <= 7; i++) {
        log_fixture_check(&env, i, 1, FILE_BYTES_MAX);
    }
}

TEST_F(read_stops_at_each_of_its_limits)
{
    struct raft_entry *out[64];
    size_t count = 0;

    log_fixture_append(&env, 1, 10, 1, 100);
    log_fixture_append(&env, 11, 10, 1, 100);
    assert_int_equal(log_read(env.log, 8, 1000000, 64, out, &count), ERR_OK);
    assert_int_equal(count, 13);
    for (size_t i = 0; i < count; i++) {
        log_fixture_check_entry(out[i], 8 + i, 1, 100);
        raft_entry_unref(out[i]);
    }
    assert_int_equal(log_read(env.log, 8, 1000000, 5, out, &count), ERR_OK);
    assert_int_equal(count, 5);
    for (size_t i = 0; i < count; i++) {
        raft_entry_unref(out[i]);
    }
    assert_int_equal(log_read(env.log, 8, 350, 64, out, &count), ERR_OK);
    assert_int_equal(count, 3);
    for (size_t i = 0; i < count; i++) {
        raft_entry_unref(out[i]);
    }
    assert_int_equal(log_read(env.log, 21, 350, 64, out, &count), ERR_NO_NODE);
    assert_int_equal(log_read(env.log, 0, 350, 64, out, &count), ERR_NO_NODE);
}

TEST_F(entries_lie_in_many_segments_and_are_found)
{
    struct raft_entry *out[512];
    size_t count = 0;

    for (uint64_t i = 1; i <= 500; i++) {
        log_fixture_append(&env, i, 1, 1 + i / 100, 1000);
    }
    assert_true(segment_count_of_disk() >= 8);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, 500);
    for (uint64_t i = 500; i >= 1; i--) {
        log_fixture_check(&env, i, 1 + i / 100, 1000);
    }
    assert_int_equal(log_read(env.log, 1, SIZE_MAX, 512, out, &count), ERR_OK);
    assert_int_equal(count, 500);
    for (size_t i = 0; i < count; i++) {
        log_fixture_check_entry(out[i], i + 1, 1 + (i + 1) / 100, 1000);
        raft_entry_unref(out[i]);
    }
}

TEST_F(truncated_entries_are_gone_and_can_be_rewritten)
{
    uint64_t term = 0;

    log_fixture_append(&env, 1, 10, 1, 50);
    assert_int_equal(log_truncate(env.log, 6), ERR_OK);
    assert_int_equal(log_term(env.log, 6, &term), ERR_NO_NODE);
    log_fixture_check(&env, 5, 1, 50);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, 5);
    assert_int_equal(env.state.last_term, 1);
    assert_int_equal(env.state.last_time_ns, 5000000000);
    log_fixture_append(&env, 6, 3, 2, 70);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, 8);
    log_fixture_check(&env, 5, 1, 50);
    log_fixture_check(&env, 6, 2, 70);
    log_fixture_check(&env, 8, 2, 70);
}

TEST_F(truncation_after_the_end_does_nothing)
{
    uint64_t syncs = 0;

    log_fixture_append(&env, 1, 3, 1, 50);
    syncs = sim_disk_sync_count(env.disk);
    assert_int_equal(log_truncate(env.log, 4), ERR_OK);
    assert_int_equal(sim_disk_sync_count(env.disk), syncs);
    log_fixture_append(&env, 4, 1, 1, 50);
}

TEST_F(truncation_of_everything_leaves_an_empty_log)
{
    log_fixture_append(&env, 1, 3, 1, 50);
    assert_int_equal(log_truncate(env.log, 1), ERR_OK);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.first_index, 1);
    assert_int_equal(env.state.last_index, 0);
    assert_int_equal(env.state.last_term, 0);
    log_fixture_append(&env, 1, 2, 4, 60);
    log_fixture_check(&env, 1, 4, 60);
    log_fixture_check(&env, 2, 4, 60);
}

TEST_F(truncation_removes_whole_segments)
{
    for (uint64_t i = 1; i <= 300; i++) {
        log_fixture_append(&env, i, 1, 1, 1000);
    }
    assert_true(segment_count_of_disk() >= 4);
    /* The reader is in a segment that is about to be removed. */
    log_fixture_check(&env, 300, 1, 1000);
    assert_int_equal(log_truncate(env.log, 20), ERR_OK);
    assert_int_equal(segment_count_of_disk(), 1);
    log_fixture_check(&env, 19, 1, 1000);
    for (uint64_t i = 20; i <= 200; i++) {
        log_fixture_append(&env, i, 1, 3, 900);
    }
    log_fixture_check(&env, 200, 3, 900);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, 200);
    for (uint64_t i = 1; i <= 200; i++) {
        log_fixture_check(&env, i, i < 20 ? 1 : 3, i < 20 ? 1000 : 900);
    }
}

TEST_F(truncations_on_top_of_each_other_show_the_newest_entries)
{
    uint64_t term_of[21] = {0};
    uint64_t last = 0;

    for (uint64_t term = 1; term <= 40; term++) {
        uint64_t from = 1 + term * 7 % 11;
        from = from > last + 1 ? last + 1 : from;
        assert_int_equal(log_truncate(env.log, from), ERR_OK);
        log_fixture_append(&env, from, 1 + term % 5, term, 40);
        log_fixture_append(&env, from + 1 + term % 5, 2, term, 40);
        last = from + 2 + term % 5;
        for (uint64_t i = from; i <= last; i++) {
            term_of[i] = term;
        }
        for (uint64_t i = 1; i <= last; i++) {
            log_fixture_check(&env, i, term_of[i], 40);
        }
    }
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, last);
    for (uint64_t i = 1; i <= last; i++) {
        log_fixture_check(&env, i, term_of[i], 40);
    }
}

TEST_F(term_and_vote_survive_power_loss)
{
    for (uint64_t term = 1; term <= 5; term++) {
        assert_int_equal(log_save_term(env.log, term, term % 3), ERR_OK);
        if (term != 3) {
            log_fixture_reopen(&env);
            assert_int_equal(env.state.term, term);
            assert_int_equal(env.state.vote, term % 3);
        }
    }
}

TEST_F(failed_log_writes_nothing_more)
{
    log_fixture_append(&env, 1, 1, 1, 10);
    sim_disk_fail_at(env.disk, 2, /* EIO */ 5);
    assert_int_equal(log_fixture_try_append(env.log, 2, 1, 1, 10), ERR_IO);
    assert_int_equal(log_save_term(env.log, 9, 9), ERR_IO);
    assert_int_equal(log_truncate(env.log, 1), ERR_IO);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.term, 0);
    assert_true(env.state.last_index == 1 || env.state.last_index == 2);
}

TEST_F(a_full_disk_is_reported_as_full)
{
    uint64_t index = 1;
    enum err err = ERR_OK;

    sim_disk_set_space(env.disk, 4ul * SEGMENT_BYTES);
    while (err == ERR_OK && index < 1000) {
        err = log_fixture_try_append(env.log, index, 1, 1, 1000);
        index += err == ERR_OK;
    }
    assert_int_equal(err, ERR_NO_SPACE);
    assert_true(index > 2 * SEGMENT_BYTES / 1536);
    sim_disk_set_space(env.disk, 0);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.last_index, index - 1);
}

TEST(system_calls_of_linux_serve_the_log)
{
    char folder[] = "/tmp/test_log.XXXXXX";
    struct log_options options = {.io = &log_io_system, .segment_bytes = SEGMENT_BYTES};
    struct log *log = NULL;
    struct log_state found;
    static const char *const names[] = {"reserve", "vote", "end", "00000000000000000001.log",
                                        "00000000000000000030.log"};
    char path[64];

    assert_non_null(mkdtemp(folder));
    options.folder = folder;
    assert_int_equal(log_open(&options, &log, &found, NULL), ERR_OK);
    for (uint64_t i = 1; i <= 200; i++) {
        assert_int_equal(log_fixture_try_append(log, i, 1, 1, 1000), ERR_OK);
    }
    assert_int_equal(log_save_term(log, 3, 2), ERR_OK);
    /* The first segment is full, so that index 30 begins another. */
    assert_int_equal(log_truncate(log, 30), ERR_OK);
    assert_int_equal(log_fixture_try_append(log, 30, 2, 3, 1000), ERR_OK);
    log_close(log);
    assert_int_equal(log_open(&options, &log, &found, NULL), ERR_OK);
    assert_int_equal(found.term, 3);
    assert_int_equal(found.vote, 2);
    assert_int_equal(found.last_index, 31);
    assert_int_equal(found.last_term, 3);
    log_close(log);
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        (void)snprintf(path, sizeof(path), "%s/%s", folder, names[i]);
        assert_int_equal(unlink(path), 0);
    }
    /* The log has left no other file in the folder. */
    assert_int_equal(rmdir(folder), 0);
}

TEST(missing_folder_is_an_error_with_its_name)
{
    struct log_options options = {.io = &log_io_system, .folder = "/nonexistent/log"};
    struct log *log = NULL;
    struct log_state found;
    struct buffer error = {0};

    assert_int_equal(log_open(&options, &log, &found, &error), ERR_IO);
    assert_null(log);
    assert_non_null(strstr((const char *)error.data, "/nonexistent/log"));
    assert_non_null(strstr((const char *)error.data, "No such file"));
    buffer_done(&error);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/data: how the log continues after an installed snapshot. It drops no entry that this replica
 * may have acknowledged and that the snapshot lacks.
 */
#include "server/host/data.h"

#include <errno.h>

#include "tests/lib/log_fixture.h"
#include "tests/lib/test.h"

#define LEN 100u /* length of an entry */

static struct log_fixture env;
static struct log_io io; /* the disk's calls, with pread replaced */
static bool reads_fail;

static ssize_t pread_or_fail(void *context, int fd, void *to, size_t len, off_t offset)
{
    if (reads_fail) {
        errno = EIO;
        return -1;
    }
    return sim_disk_io(env.disk)->pread(context, fd, to, len, offset);
}

/* Makes a log with entries 4 to 6 of term 2; earlier entries were compacted. */
static int setup(void **state)
{
    log_fixture_init(&env, 1 /* seed */, 1u << 20);
    io = *sim_disk_io(env.disk);
    io.pread = pread_or_fail;
    env.io = &io;
    reads_fail = false;
    log_fixture_open(&env);
    log_fixture_append(&env, 1, 3, 2, LEN);
    assert_int_equal(log_compact(env.log, 4), ERR_OK);
    log_fixture_append(&env, 4, 3, 2, LEN);
    log_fixture_reopen(&env);
    assert_int_equal(env.state.first_index, 4);
    *state = &env;
    return 0;
}

FIXTURE(void, setup, log_fixture_teardown);

static enum err fit(uint64_t index, uint64_t term, struct log_state *out)
{
    struct data data = {
        .folder = "/nonexistent", .log = env.log, .log_state = env.state, .installing = true};
    struct buffer error = {0};
    enum err err = data_fit_log(&data, index, term, &error);

    assert_int_equal(error.len != 0, err != ERR_OK);
    buffer_done(&error);
    *out = data.log_state;
    return err;
}

TEST_F(a_log_that_holds_the_last_entry_of_the_snapshot_continues_after_it)
{
    struct log_state now;

    for (uint64_t index = 3; index <= 6; index++) {
        assert_int_equal(fit(index, 2, &now), ERR_OK);
        assert_int_equal(now.first_index, 4);
        assert_int_equal(now.last_index, 6);
        log_fixture_check(&env, 6, 2, LEN);
    }
}

TEST_F(a_log_that_ends_before_or_contradicts_the_snapshot_begins_anew)
{
    struct log_state now;

    assert_int_equal(fit(5, 3, &now), ERR_OK);
    assert_int_equal(now.first_index, 6);
    assert_int_equal(now.last_term, 3);
    assert_int_equal(log_last_index(env.log), 5);
    env.state = now;
    assert_int_equal(fit(9, 3, &now), ERR_OK);
    assert_int_equal(now.first_index, 10);
    assert_int_equal(log_last_index(env.log), 9);
}

TEST_F(a_log_that_begins_after_the_snapshot_is_not_discarded)
{
    struct log_state now;

    assert_int_equal(fit(2, 2, &now), ERR_CORRUPT);
    log_fixture_check(&env, 6, 2, LEN);
}

TEST_F(an_unreadable_log_is_not_discarded)
{
    struct log_state now;

    reads_fail = true;
    assert_int_equal(fit(5, 2, &now), ERR_IO);
    reads_fail = false;
    log_fixture_reopen(&env);
    log_fixture_check(&env, 6, 2, LEN);
}

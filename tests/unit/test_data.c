/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of server/host/data: how the log continues after an installed snapshot. It drops no entry that this replica
 * may have acknowledged and that the snapshot lacks.
 */
#include "server/host/data.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/lib/log_fixture.h"

#define LEN 100u /* length of an entry */

static struct log_fixture fixture;
static struct log_io io; /* the disk's calls, with pread replaced */
static bool reads_fail;

static ssize_t pread_or_fail(void *context, int fd, void *to, size_t len, off_t offset)
{
    if (reads_fail) {
        errno = EIO;
        return -1;
    }
    return sim_disk_io(fixture.disk)->pread(context, fd, to, len, offset);
}

/* Makes a log with entries 4 to 6 of term 2; earlier entries were compacted. */
static int setup(void **state)
{
    log_fixture_init(&fixture, 1 /* seed */, 1u << 20);
    io = *sim_disk_io(fixture.disk);
    io.pread = pread_or_fail;
    fixture.io = &io;
    reads_fail = false;
    log_fixture_open(&fixture);
    log_fixture_append(&fixture, 1, 3, 2, LEN);
    assert_int_equal(log_compact(fixture.log, 4), ERR_OK);
    log_fixture_append(&fixture, 4, 3, 2, LEN);
    log_fixture_reopen(&fixture);
    assert_int_equal(fixture.state.first_index, 4);
    *state = &fixture;
    return 0;
}

static enum err fit(uint64_t index, uint64_t term, struct log_state *out)
{
    struct data data = {.folder = "/nonexistent",
                        .log = fixture.log,
                        .log_state = fixture.state,
                        .installing = true};
    struct buffer error = {0};
    enum err err = data_fit_log(&data, index, term, &error);

    assert_int_equal(error.len != 0, err != ERR_OK);
    buffer_done(&error);
    *out = data.log_state;
    return err;
}

static void a_log_that_holds_the_last_entry_of_the_snapshot_continues_after_it(void **state)
{
    struct log_state now;

    (void)state;
    for (uint64_t index = 3; index <= 6; index++) {
        assert_int_equal(fit(index, 2, &now), ERR_OK);
        assert_int_equal(now.first_index, 4);
        assert_int_equal(now.last_index, 6);
        log_fixture_check(&fixture, 6, 2, LEN);
    }
}

static void a_log_that_ends_before_or_contradicts_the_snapshot_begins_anew(void **state)
{
    struct log_state now;

    (void)state;
    assert_int_equal(fit(5, 3, &now), ERR_OK);
    assert_int_equal(now.first_index, 6);
    assert_int_equal(now.last_term, 3);
    assert_int_equal(log_last_index(fixture.log), 5);
    fixture.state = now;
    assert_int_equal(fit(9, 3, &now), ERR_OK);
    assert_int_equal(now.first_index, 10);
    assert_int_equal(log_last_index(fixture.log), 9);
}

static void a_log_that_begins_after_the_snapshot_is_not_discarded(void **state)
{
    struct log_state now;

    (void)state;
    assert_int_equal(fit(2, 2, &now), ERR_CORRUPT);
    log_fixture_check(&fixture, 6, 2, LEN);
}

static void an_unreadable_log_is_not_discarded(void **state)
{
    struct log_state now;

    (void)state;
    reads_fail = true;
    assert_int_equal(fit(5, 2, &now), ERR_IO);
    reads_fail = false;
    log_fixture_reopen(&fixture);
    log_fixture_check(&fixture, 6, 2, LEN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, log_fixture_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_log_that_holds_the_last_entry_of_the_snapshot_continues_after_it),
        TEST(a_log_that_ends_before_or_contradicts_the_snapshot_begins_anew),
        TEST(a_log_that_begins_after_the_snapshot_is_not_discarded),
        TEST(an_unreadable_log_is_not_discarded),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the log's thread: its reports, and its behaviour on a full, slow or broken disk. The tests use real files
 * and replace single file calls.
 */
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "server/log/log_internal.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/temp_dir.h"

static struct log_thread *thread;
static struct log_saved report; /* the result of the last poll */
static sem_t woken;

/* The state of the disk. */
static atomic_bool is_full;
static atomic_bool unlink_makes_room;
static atomic_bool sync_fails;
static atomic_bool sync_is_slow; /* The next sync of a segment waits for `sync_may_end`. */
static sem_t sync_has_begun;
static sem_t sync_may_end;

static int fail_with(int errno_value)
{
    errno = errno_value;
    return -1;
}

static ssize_t disk_pwrite(void *context, int fd, const void *from, size_t len, off_t offset)
{
    return is_full ? fail_with(ENOSPC) : log_io_system.pwrite(context, fd, from, len, offset);
}

static int disk_fallocate(void *context, int fd, off_t offset, off_t len)
{
    return is_full ? fail_with(ENOSPC) : log_io_system.fallocate(context, fd, offset, len);
}

static int disk_unlink(void *context, const char *path)
{
    if (unlink_makes_room && strstr(path, ".log") != NULL) {
        is_full = false;
    }
    return log_io_system.unlink(context, path);
}

static int disk_fdatasync(void *context, int fd)
{
    if (sync_is_slow && fd != tested.log->end_file.fd) {
        sync_is_slow = false;
        CHECK(sem_post(&sync_has_begun) == 0 && sem_wait(&sync_may_end) == 0);
    }
    return sync_fails ? fail_with(EIO) : log_io_system.fdatasync(context, fd);
}

/* Reports enough space unless `is_full`, however much the real machine has. */
static int disk_space(UNUSED void *context, UNUSED const char *dir, uint64_t *out_total,
                      uint64_t *out_free)
{
    *out_total = 1000 * LOG_LOW_SPACE_BYTES;
    *out_free = is_full ? 0 : 100 * LOG_LOW_SPACE_BYTES;
    return 0;
}

static void wake(UNUSED void *arg)
{
    CHECK(sem_post(&woken) == 0);
}

/* Opens the log, or opens it again, and starts its thread. */
static void start_thread(void)
{
    restart();
    assert_ok(log_thread_start(tested.log, wake, NULL, &thread));
}

static int setup(UNUSED void **state)
{
    CHECK(sem_init(&woken, 0, 0) == 0);
    new_disk(/* seed */ 1, 32 * KIB);
    tested.options.dir = temp_dir_make();
    tested.io = log_io_system;
    tested.io.pwrite = disk_pwrite;
    tested.io.fallocate = disk_fallocate;
    tested.io.unlink = disk_unlink;
    tested.io.fdatasync = disk_fdatasync;
    tested.io.space = disk_space;
    start_thread();
    return 0;
}

static int teardown(void **state)
{
    is_full = false;
    unlink_makes_room = false;
    log_thread_stop(thread);
    close_log();
    test_dir_remove(tested.options.dir);
    return free_log(state);
}

FIXTURE(void, setup, teardown);

static void wait_for_report(void)
{
    while (!log_thread_poll(thread, &report)) {
        CHECK(sem_wait(&woken) == 0);
    }
}

/* Waits until the entries up to `index` are durable. If the log was compacted meanwhile, returns its new first index;
 * otherwise returns 0. */
static uint64_t wait_for_index(uint64_t index)
{
    uint64_t first_index = 0;

    do {
        wait_for_report();
        first_index = report.compacted ? report.first_index : first_index;
    } while (!report.log_saved || report.index < index);
    assert_int_equal(report.index, index);
    return first_index;
}

static void submit(uint64_t first, uint64_t last, uint64_t term)
{
    struct raft_entry *entries[16];
    struct log_save save = {.entries = entries};

    for (uint64_t i = first; i <= last; i++) {
        entries[save.entry_count++] = new_entry(i, term, LEN);
    }
    log_thread_submit(thread, &save);
    unref_entries(entries, save.entry_count);
}

TEST_F(work_is_reported_when_it_is_durable)
{
    log_thread_submit(thread, &(struct log_save){.save_term = true, .term = 4, .vote = 2});
    wait_for_report();
    assert_true(report.term_saved && !report.log_saved);
    assert_int_equal(report.term, 4);
    for (uint64_t i = 1; i <= 50; i++) {
        submit(i, i, 4);
    }
    wait_for_index(50);
    assert_int_equal(report.entry_term, 4);
    assert_false(report.low_space);
    expect_entries(1, 50, 4, LEN);
    log_thread_submit(thread, &(struct log_save){.truncate = true, .truncate_index = 41});
    submit(41, 42, 5);
    wait_for_index(42);
    log_thread_stop(thread);
    start_thread();
    assert_vote(4, 2);
    assert_log(1, 42, 0, 5);
    expect_entries(41, 42, 5, LEN);
}

TEST_F(a_compaction_is_reported_with_the_new_first_index)
{
    for (uint64_t i = 1; i <= 100; i++) {
        submit(i, i, 1 + i / 64);
    }
    wait_for_index(100);
    log_thread_compact(thread, 3);
    log_thread_compact(thread, 101);
    log_thread_compact(thread, 2);
    do {
        wait_for_report();
        assert_true(report.compacted);
    } while (report.first_index != 101);
    assert_int_equal(report.before_term, 2);
    submit(101, 101, 2);
    assert_int_equal(wait_for_index(101), 0);
}

/* Writes the entries up to `last` as groups of their own. Then the disk is full, and six more entries must wait. */
static void fill(uint64_t last)
{
    for (uint64_t i = 1; i <= last; i++) {
        submit(i, i, 1);
        wait_for_index(i);
    }
    assert_false(report.low_space);
    is_full = true;
    submit(last + 1, last + 3, 1);
    submit(last + 4, last + 6, 1);
    wait_for_report();
    assert_true(report.low_space && !report.log_saved);
    assert_int_equal(log_last_index(tested.log), last);
}

TEST_F(a_full_disk_delays_the_work_until_there_is_space)
{
    fill(10);
    while (temp_exists("reserve")) { /* The first write that finds no space releases it. */
        (void)sched_yield();
    }
    is_full = false;
    wait_for_index(16);
    while (report.low_space) {
        wait_for_report();
    }
    assert_true(temp_exists("reserve"));
    expect_groups(16);
    log_thread_stop(thread);
    start_thread();
    expect_groups(16);
}

TEST_F(a_compaction_runs_while_the_disk_is_full)
{
    unlink_makes_room = true;
    fill(90);
    log_thread_compact(thread, 60);
    uint64_t first = wait_for_index(96);
    assert_in_range(first, 2, 60);
    expect_entries(first, 96, 1, LEN);
}

TEST_F(the_thread_stops_without_waiting_for_space)
{
    fill(10);
    log_thread_stop(thread);
    is_full = false;
    start_thread();
    expect_groups(10);
}

TEST_F(a_slow_sync_is_reported_while_it_runs_and_after_it)
{
    CHECK(sem_init(&sync_has_begun, 0, 0) == 0 && sem_init(&sync_may_end, 0, 0) == 0);
    submit(1, 1, 1);
    wait_for_index(1);
    (void)log_thread_poll(thread, &report);
    sync_is_slow = true;
    uint64_t begin_ms = clock_monotonic_ms();
    submit(2, 2, 1);
    CHECK(sem_wait(&sync_has_begun) == 0);
    /* Drops the time of a sync of the file `end` that came first. On a busy disk it can be as long. */
    assert_false(log_thread_poll(thread, &report));
    do {
        assert_false(log_thread_poll(thread, &report));
    } while (report.sync_us_max < 20000);
    assert_true(clock_monotonic_ms() - begin_ms >= 19);
    CHECK(sem_post(&sync_may_end) == 0);
    wait_for_index(2);
    assert_true(report.sync_us_max >= 20000);
    /* Polls until no sync is reported any more. The thread may still sync the file `end`. */
    while (report.sync_us_max != 0) {
        (void)log_thread_poll(thread, &report);
    }
}

TEST_F(a_failed_sync_ends_the_process)
{
    int status = 0;

    log_thread_stop(thread);
    (void)fflush(stdout);
    pid_t child = fork();
    if (child == 0) {
        (void)close(STDERR_FILENO); /* This hides the expected error line. */
        start_thread();
        sync_fails = true;
        submit(1, 1, 1);
        wait_for_report();
        _exit(7);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_int_equal(status, W_EXITCODE(1, 0));
    start_thread();
}

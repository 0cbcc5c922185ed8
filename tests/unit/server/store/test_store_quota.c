/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of the store on a disk that refuses writes with EDQUOT, or that blocks them for a while.
 */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "server/store/database.h"
#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

static atomic_bool is_over_quota;
static pthread_mutex_t gate = PTHREAD_MUTEX_INITIALIZER; /* writes to files wait while it is held */

/* RocksDB and the store call these in place of the C library's. */
ssize_t write(int fd, const void *buf, size_t n)
{
    if (fd > STDERR_FILENO && is_over_quota) {
        errno = EDQUOT;
        return -1;
    }
    if (fd > STDERR_FILENO) {
        (void)pthread_mutex_lock(&gate);
        (void)pthread_mutex_unlock(&gate);
    }
    return syscall(SYS_write, fd, buf, n);
}

int fallocate(int fd, int mode, off_t offset, off_t len)
{
    errno = EDQUOT;
    return is_over_quota ? -1 : (int)syscall(SYS_fallocate, fd, mode, offset, len);
}

static const char *value_of(int row)
{
    static char value[LARGE_VALUE_BYTES + 1];

    return memset(value, 'a' + row % 26, sizeof(value) - 1);
}

/* Waits for a measurement of a blocked store. The store calls nothing when it measures. */
static void wait_until_blocked(const struct store_fixture *fixture, bool has_space)
{
    struct disk_use use = {.is_blocked = false};

    while (!use.is_blocked || (use.free >= use.needed) != has_space) {
        (void)poll(NULL, 0, 1);
        store_disk_use(fixture->store, &use);
    }
}

TEST(a_flush_that_exceeds_the_quota_blocks_the_store_until_it_is_reopened)
{
    struct store_fixture fixture;

    store_fixture_init(&fixture);
    store_fixture_open(&fixture);
    store_fixture_put(&fixture, "a", value_of(0));
    store_fixture_reopen(&fixture);
    is_over_quota = true;
    store_fixture_put(&fixture, "b", value_of(1));
    store_fixture_freeze(&fixture);
    wait_until_blocked(&fixture, /* has_space */ false);
    store_fixture_put(&fixture, "c", value_of(2));
    assert_string_equal(store_fixture_get(&fixture, "b"), value_of(1));
    assert_int_equal(store_checkpoint_start(fixture.store, "unused"), ERR_NO_SPACE);

    is_over_quota = false;
    wait_until_blocked(&fixture, /* has_space */ true);
    assert_int_equal(store_close(fixture.store), ERR_NO_SPACE);
    store_fixture_open(&fixture);
    assert_string_equal(store_fixture_get(&fixture, "a"), value_of(0));
    assert_null(store_fixture_get(&fixture, "c"));
    store_fixture_put(&fixture, "c", value_of(2));
    store_fixture_reopen(&fixture);
    assert_string_equal(store_fixture_get(&fixture, "c"), value_of(2));
    store_fixture_done(&fixture);
}

TEST(a_checkpoint_that_exceeds_the_quota_fails_and_does_not_wait)
{
    struct store_fixture fixture;
    enum err err = ERR_OK;

    store_fixture_init(&fixture);
    store_fixture_open(&fixture);
    store_fixture_put(&fixture, "a", value_of(0));
    is_over_quota = true;
    assert_ok(store_checkpoint_start(fixture.store, formatted("%s/checkpoint", fixture.dir)));
    wait_until_blocked(&fixture, /* has_space */ false);
    assert_true(store_checkpoint_poll(fixture.store, &err));
    assert_int_equal(err, ERR_NO_SPACE);
    is_over_quota = false;
    store_fixture_done(&fixture);
}

TEST(a_write_behind_a_blocked_flush_reports_a_busy_disk_and_not_a_full_one)
{
    static const uint8_t value[128 * KIB]; /* more than a memtable */
    struct store_fixture fixture;
    struct database *database = NULL;
    struct row_map *map = row_map_new();
    enum err err = ERR_OK;
    uint8_t key = 0;

    store_fixture_init(&fixture);
    const struct store_options options = {.dir = fixture.dir, .write_buffer_bytes = 64 * KIB};
    assert_ok(database_open(&options, &database, &fixture.value));
    (void)pthread_mutex_lock(&gate);
    while (err == ERR_OK && ++key <= 20) {
        row_map_put(map, &key, 1, value, sizeof(value));
        err = database_write(database, map);
    }
    (void)pthread_mutex_unlock(&gate);
    assert_int_equal(err, ERR_BUSY);
    assert_false(database_get(database, &key, 1, &fixture.value));
    while ((err = database_flush(database, /* wait */ true)) == ERR_BUSY) {
        (void)poll(NULL, 0, 1);
    }
    assert_ok(err);
    assert_ok(database_write(database, map));
    assert_true(database_get(database, &key, 1, &fixture.value));
    database_close(database);
    row_map_free(map);
    store_fixture_done(&fixture);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of backup_write on a disk that loses written data. The kernel reports such a loss only once, here to
 * sync_file_range, so the later fsync succeeds.
 *
 * link: -Wl,--wrap=sync_file_range
 */
#include "server/checkpoints/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/base/limits.h"
#include "tests/lib/asserts.h"
#include "tests/lib/store_fixture.h"

int __wrap_sync_file_range(int fd, off_t offset, off_t len, unsigned flags);

static int next_errno; /* of the next call only */
static unsigned calls;

int __wrap_sync_file_range(int fd, off_t offset, off_t len, unsigned flags)
{
    (void)fd, (void)offset, (void)len, (void)flags;
    calls++;
    errno = next_errno;
    next_errno = 0;
    return errno != 0 ? -1 : 0;
}

static int setup(void **state)
{
    static struct store_fixture fixture;
    static uint8_t value[MIB];

    store_fixture_init(&fixture);
    store_fixture_open(&fixture);
    fixture.kv.put(fixture.kv.context, "a", 1, value, sizeof value);
    fixture.kv.put(fixture.kv.context, "b", 1, value, sizeof value);
    store_fixture_close(&fixture);
    *state = &fixture;
    return 0;
}

static int teardown(void **state)
{
    store_fixture_done(*state);
    return 0;
}

/* Saves a snapshot while sync_file_range fails once with this errno. */
static enum err save(const struct store_fixture *fixture, int errno_value)
{
    atomic_bool stop = false;
    const char *path = formatted("%s/saved", fixture->dir);

    next_errno = errno_value;
    calls = 0;
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    enum err err = backup_write(&(struct backup_work){
        .store = fixture->dir, .fd = fd, .ensemble = (uint8_t[16]){0}, .stop = &stop});
    assert_true(calls > 0);
    assert_int_equal(close(fd), 0);
    return err;
}

FIXTURE(struct store_fixture, setup, teardown);

TEST_F(lost_bytes_fail_the_snapshot)
{
    assert_int_equal(save(fixture, EIO), ERR_IO);
    assert_int_equal(save(fixture, ENOSPC), ERR_NO_SPACE);
}

TEST_F(a_file_system_that_cannot_write_ahead_is_fine)
{
    assert_ok(save(fixture, 0));
    assert_ok(save(fixture, ESPIPE));
    assert_ok(save(fixture, EINVAL));
    assert_ok(save(fixture, ENOSYS));
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests of backup_write on a disk that loses written data: the system reports that once, and not to the fsync.
 *
 * link: -Wl,--wrap=sync_file_range
 */
#include "server/host/backup.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "common/limits.h"
#include "tests/lib/store_fixture.h"
#include "tests/lib/test.h"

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

/* Returns true if a file exists afterwards. */
static bool save(const struct store_fixture *fixture, int errno_value, enum err *out_err)
{
    atomic_bool stop = false;
    char path[96];
    const struct backup_work work = {.store = fixture->folder, .path = path, .stop = &stop};

    (void)snprintf(path, sizeof path, "%s/saved", fixture->folder);
    next_errno = errno_value;
    calls = 0;
    *out_err = backup_write(&work);
    assert_true(calls > 0);
    return unlink(path) == 0;
}

FIXTURE(struct store_fixture, NULL, NULL);

TEST_F(lost_bytes_fail_the_snapshot)
{
    enum err err = ERR_OK;

    assert_false(save(fixture, EIO, &err));
    assert_int_equal(err, ERR_IO);
    assert_false(save(fixture, ENOSPC, &err));
    assert_int_equal(err, ERR_NO_SPACE);
}

TEST_F(a_file_system_that_cannot_write_ahead_is_fine)
{
    static const int harmless[] = {0, ESPIPE, EINVAL, ENOSYS};

    for (size_t i = 0; i < sizeof harmless / sizeof *harmless; i++) {
        enum err err = ERR_IO;
        assert_true(save(fixture, harmless[i], &err));
        assert_int_equal(err, ERR_OK);
    }
}

int main(void)
{
    return test_run_all(setup, teardown);
}

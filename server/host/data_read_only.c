/* SPDX-License-Identifier: Apache-2.0
 *
 * File operations that change no file. With these operations, the log recovers in memory only.
 */
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include "server/host/data.h"

/* Opens a file read-only. Log recovery might try to create or truncate a file, in order to rewrite the end of the log.
 * In that case this function opens /dev/null instead, so that nothing changes. Fails if the caller could not open an
 * existing file for writing as it has asked to. */
static int pretend_open(void *context, const char *path, int flags, mode_t mode)
{
    bool is_written = (flags & (O_CREAT | O_TRUNC)) != 0;

    if ((flags & O_ACCMODE) != O_RDONLY && faccessat(AT_FDCWD, path, W_OK, AT_EACCESS) != 0 &&
        errno != ENOENT) {
        return -1;
    }
    return log_io_system.open(context, is_written ? "/dev/null" : path,
                              is_written ? O_RDWR : O_RDONLY, mode);
}

static ssize_t pretend_write(void *context, int fd, const void *from, size_t len, off_t offset)
{
    (void)context;
    (void)fd;
    (void)from;
    (void)offset;
    return (ssize_t)len;
}

static int pretend_sync(void *context, int fd)
{
    (void)context;
    (void)fd;
    return 0;
}

static int pretend_truncate(void *context, int fd, off_t len)
{
    (void)len;
    return pretend_sync(context, fd);
}

static int pretend_allocate(void *context, int fd, off_t offset, off_t len)
{
    (void)offset;
    (void)len;
    return pretend_sync(context, fd);
}

static int pretend_unlink(void *context, const char *path)
{
    (void)context;
    (void)path;
    return 0;
}

static int pretend_rename(void *context, const char *from, const char *to)
{
    (void)to;
    return pretend_unlink(context, from);
}

struct log_io data_read_only_io(void)
{
    struct log_io io = log_io_system;

    io.open = pretend_open;
    io.pwrite = pretend_write;
    io.fdatasync = pretend_sync;
    io.ftruncate = pretend_truncate;
    io.fallocate = pretend_allocate;
    io.rename = pretend_rename;
    io.unlink = pretend_unlink;
    io.sync_dir = pretend_unlink;
    return io;
}

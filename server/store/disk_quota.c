/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes RocksDB treat an exceeded disk quota as a full disk.
 *
 * After ENOSPC, RocksDB keeps its memtables, checks for space every few seconds and resumes. After any other error,
 * including EDQUOT, it refuses writes until it is reopened, and unflushed data is lost. Its C API has no hook for
 * file I/O. So the functions below interpose those of the C library for the whole process: they map EDQUOT to
 * ENOSPC and retry interrupted calls.
 */
/* With _FORTIFY_SOURCE, open() is an inline function, so this file could not define it. */
#undef _FORTIFY_SOURCE

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "server/store/ingest_guard.h"
#include "server/store/no_wait.h"

static void find(const char *name, void *out_function)
{
    void *symbol = dlsym(RTLD_NEXT, name);

    if (symbol == NULL) {
        abort();
    }
    memcpy(out_function, &symbol, sizeof(symbol));
}

/* Calls the C library's function of this name. Each thread looks up the symbol for itself, so that no lock is
 * needed. */
#define PASS_ON(type, name, ...)                   \
    static _Thread_local __typeof__(&(name)) next; \
    ssize_t result = 0;                            \
    if (next == NULL) {                            \
        find(#name, &next);                        \
    }                                              \
    do {                                           \
        result = next(__VA_ARGS__);                \
    } while (result < 0 && errno == EINTR);        \
    if (result < 0 && errno == EDQUOT) {           \
        errno = ENOSPC;                            \
    }                                              \
    return (type)result

int open(const char *file, int oflag, ...)
{
    va_list arguments;
    mode_t mode = 0;

    /* In non-blocking mode (no_wait.h), refuse to open files. Otherwise RocksDB would open a table file and get EAGAIN
     * while reading the Bloom filter. RocksDB would then keep using the table without the filter. */
    if (no_wait_refuses()) {
        errno = EAGAIN;
        return -1;
    }
    if ((oflag & O_CREAT) != 0 || (oflag & O_TMPFILE) == O_TMPFILE) {
        va_start(arguments, oflag);
        mode = va_arg(arguments, mode_t);
        va_end(arguments);
    }
    PASS_ON(int, open, file, oflag, mode);
}

ssize_t write(int fd, const void *buf, size_t n)
{
    PASS_ON(ssize_t, write, fd, buf, n);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    PASS_ON(ssize_t, pwrite, fd, buf, n, offset);
}

int rename(const char *old, const char *new)
{
    PASS_ON(int, rename, old, new);
}

static int pass_on_fsync(int fd)
{
    PASS_ON(int, fsync, fd);
}

static int pass_on_fdatasync(int fd)
{
    PASS_ON(int, fdatasync, fd);
}

static int note_sync(int result)
{
    if (result != 0) {
        ingest_guard_note_failed_sync();
    }
    return result;
}

int fsync(int fd)
{
    return note_sync(pass_on_fsync(fd));
}

int fdatasync(int fildes)
{
    return note_sync(pass_on_fdatasync(fildes));
}

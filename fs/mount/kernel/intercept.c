/* SPDX-License-Identifier: Apache-2.0
 *
 * Defines writev(2) for the whole process.
 *
 * Invariant: `writer` and `arg` are set before `fd`, so a thread that sees the descriptor sees them too.
 */
#include "fs/mount/kernel/intercept.h"

#include <stdatomic.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/check.h"

static struct {
    atomic_int fd; /* -1: none */
    ssize_t (*writer)(void *arg, const struct iovec *iov, int count);
    void *arg;
} intercepted = {.fd = -1};

void intercept_begin(int fd, ssize_t (*writer)(void *arg, const struct iovec *iov, int count),
                     void *arg)
{
    CHECK(intercepted.fd < 0);
    intercepted.writer = writer;
    intercepted.arg = arg;
    intercepted.fd = fd;
}

void intercept_end(void)
{
    intercepted.fd = -1;
}

ssize_t intercept_bypass(int fd, const struct iovec *iov, int count)
{
    return syscall(SYS_writev, fd, iov, count);
}

// NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): glibc's names are reserved
ssize_t writev(int fd, const struct iovec *iov, int count)
{
    if (fd >= 0 && fd == intercepted.fd) {
        return intercepted.writer(intercepted.arg, iov, count);
    }
    return intercept_bypass(fd, iov, count);
}

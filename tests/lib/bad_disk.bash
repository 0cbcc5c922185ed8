# shellcheck shell=bash
# SPDX-License-Identifier: Apache-2.0
#
# Disks that fail below the page cache: `load ../lib/bad_disk`. tests/cluster/bad_disk.py does the damage.

# Builds $T/sector.so. The file $SECTOR names an inode, the offset of its bad block, and the kind of failure.
build_bad_sectors()
{
    cc -shared -fPIC -D_GNU_SOURCE -o "$T/sector.so" -xc - <<'C'
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { NEVER, ALWAYS, ONCE, EARLY_END };
static volatile struct { long inode, offset, kind; } *bad;

__attribute__((constructor)) static void map_sector(void)
{
    int fd = syscall(SYS_openat, AT_FDCWD, getenv("SECTOR"), O_RDWR | O_CREAT, 0600);
    if (ftruncate(fd, sizeof *bad) == 0) {
        bad = mmap(NULL, sizeof *bad, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    }
    close(fd);
}

int open64(const char *path, int flags, ...)
{
    if ((flags & O_DIRECT) && getenv("NO_DIRECT") != NULL) {
        errno = EINVAL;
        return -1;
    }
    return syscall(SYS_openat, AT_FDCWD, path, flags, 0600);
}

static long failure(int fd, size_t len, off_t at)
{
    struct stat file;
    int hits = bad != NULL && bad->kind != NEVER && at < bad->offset + 4096 && at + (off_t)len > bad->offset &&
               fstat(fd, &file) == 0 && file.st_ino == bad->inode;
    return hits ? bad->kind : NEVER;
}

ssize_t pread64(int fd, void *to, size_t len, off_t at)
{
    long kind = failure(fd, len, at);
    if (kind == NEVER || kind == EARLY_END) {
        return syscall(SYS_pread64, fd, to, len, at);
    }
    bad->kind = kind == ONCE ? NEVER : kind;
    errno = fcntl(fd, F_GETFL) & O_DIRECT ? ENODATA : EIO;
    return -1;
}

ssize_t preadv2(int fd, const struct iovec *to, int count, off_t at, int flags)
{
    long kind = failure(fd, to->iov_len, at);
    if (kind == NEVER) {
        return syscall(SYS_preadv2, fd, to, count, at, 0, flags);
    }
    errno = EAGAIN;
    return kind == EARLY_END ? 0 : -1;
}
C
}

# A value for PREFIX.
with_bad_sectors() { echo "env LD_PRELOAD=$T/sector.so SECTOR=$T/$1/sector"; }

# damage KIND I TEXT FILE...: see bad_disk.py.
damage() { python3 -IS "$BATS_TEST_DIRNAME/bad_disk.py" "$T" "$@"; }

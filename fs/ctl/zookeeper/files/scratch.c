/* SPDX-License-Identifier: Apache-2.0
 *
 * A bump allocator on an unlinked file that is mapped as a whole.
 *
 * Touched pages count as memory of the process until they are released (MADV_DONTNEED). After that
 * they are only in the page cache, which the kernel writes back and evicts when it needs memory.
 */
#include "fs/ctl/zookeeper/files/scratch.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/scope.h"

/* The most address space to reserve. It cannot be much larger, because some arm64 kernels give a process only 512 GiB. */
#define ADDRESSES_MAX  (sizeof(size_t) > 4 ? (size_t)1 << 37 : (size_t)1 << 30)
#define GROWTH         (16u * 1024 * 1024)
#define ALIGNMENT      16u
#define USES_PER_CHECK 64u /* calls of scratch_use between two measurements of memory */

int scratch_open_unlinked(const char *dir)
{
    char name[PATH_MAX];

    if (snprintf(name, sizeof(name), "%s/quorumctl-XXXXXX", dir) >= (int)sizeof(name)) {
        errno = ENAMETOOLONG;
        return -1;
    }
    int file = mkostemp(name, O_CLOEXEC);
    if (file >= 0) {
        (void)unlink(name);
    }
    return file;
}

bool scratch_has_address_limit(void)
{
    struct rlimit limit;

    return getrlimit(RLIMIT_AS, &limit) == 0 && limit.rlim_cur / 2 < ADDRESSES_MAX;
}

/* Under `ulimit -v`, half of the addresses are left for the rest of the program. */
static size_t wanted_addresses(void)
{
    struct rlimit limit = {.rlim_cur = RLIM_INFINITY};

    (void)getrlimit(RLIMIT_AS, &limit);
    return (size_t)MIN(limit.rlim_cur / 2, ADDRESSES_MAX) / GROWTH * GROWTH;
}

static enum err begin(struct scratch *scratch)
{
    const char *dir = getenv("TMPDIR");
    int file = scratch_open_unlinked(dir != NULL && dir[0] != '\0' ? dir : "/var/tmp");

    if (file < 0) {
        return err_from_errno(errno);
    }
    size_t addresses = wanted_addresses();
    void *bytes =
        mmap(NULL, addresses, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, file, 0);
    if (bytes == MAP_FAILED) {
        (void)close(file);
        return ERR_MEMORY;
    }
    scratch->bytes = bytes;
    scratch->addresses = addresses;
    scratch->file = file;
    scratch->statm = open("/proc/self/statm", O_RDONLY | O_CLOEXEC);
    return ERR_OK;
}

enum err scratch_take(struct scratch *scratch, size_t len, void **out)
{
    if (scratch->bytes == NULL) {
        TRY(begin(scratch));
    }
    if (len > scratch->addresses - scratch->len) {
        return ERR_MEMORY;
    }
    len = (len + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    if (scratch->len + len > scratch->room) {
        size_t more = MIN(MAX(len, GROWTH), scratch->addresses - scratch->room);
        /* Reserve the disk space now: touching an unbacked page on a full disk raises SIGBUS. */
        int error = posix_fallocate(scratch->file, (off_t)scratch->room, (off_t)more);
        if (error != 0) {
            return err_from_errno(error);
        }
        scratch->room += more;
    }
    CHECK(scratch->bytes != NULL);
    *out = scratch->bytes + scratch->len;
    scratch->len += len;
    return ERR_OK;
}

enum err scratch_copy(struct scratch *scratch, const void *bytes, size_t len, void **out)
{
    TRY(scratch_take(scratch, len, out));
    if (len > 0) {
        memcpy(*out, bytes, len);
    }
    return ERR_OK;
}

void scratch_return(struct scratch *scratch, size_t len)
{
    CHECK(len <= scratch->len && len % ALIGNMENT == 0);
    scratch->len -= len;
}

size_t scratch_resident_bytes(const struct scratch *scratch)
{
    char text[128];
    char *at = text;
    unsigned long pages = 0;
    ssize_t len = scratch->bytes != NULL && scratch->statm >= 0
                      ? pread(scratch->statm, text, sizeof(text) - 1, 0)
                      : -1;

    text[len > 0 ? len : 0] = '\0';
    for (int i = 0; i < 3; i++) { /* fields: size, resident, file-backed */
        pages = strtoul(at, &at, 10);
    }
    return pages * (size_t)sysconf(_SC_PAGESIZE);
}

void scratch_use(struct scratch *scratch)
{
    scratch->uses++;
    if (scratch->uses < USES_PER_CHECK || scratch->bytes == NULL) {
        return;
    }
    scratch->uses = 0;
    if (scratch->statm < 0 || scratch_resident_bytes(scratch) > SCRATCH_RESIDENT_BYTES_MAX) {
        (void)madvise(scratch->bytes, scratch->room, MADV_DONTNEED);
    }
}

void scratch_done(struct scratch *scratch)
{
    if (scratch->bytes != NULL) {
        (void)munmap(scratch->bytes, scratch->addresses);
        (void)close(scratch->file);
        if (scratch->statm >= 0) {
            (void)close(scratch->statm);
        }
    }
    *scratch = (struct scratch){0};
}

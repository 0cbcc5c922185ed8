/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks the kernel for a mapping, and touches none of it. That fails where malloc would: under RLIMIT_AS or RLIMIT_DATA, or without
 * overcommit.
 */
#include "fs/mount/base/headroom.h"

#include <sys/mman.h>

#include "common/base/limits.h"

/* Below this size, two system calls would be a large part of a write's cost. */
#define SMALL_BYTES (256u * KIB)
/* The calls of an upload take up to 9 MiB, and the buffers of the connection up to 4. The rest is for holes in the heap. */
#define HEADROOM_BYTES (24u * MIB)

bool headroom_allows(size_t bytes)
{
    if (bytes < SMALL_BYTES) {
        return true;
    }
    size_t len = bytes + HEADROOM_BYTES;
    void *trial = mmap(NULL, len, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    return trial != MAP_FAILED && munmap(trial, len) == 0;
}

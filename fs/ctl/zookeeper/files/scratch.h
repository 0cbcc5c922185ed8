/* SPDX-License-Identifier: Apache-2.0
 *
 * The scratch area, an arena for data that might not fit in memory. The arena is backed by an unlinked file in $TMPDIR
 * (default: /var/tmp). The kernel caches that file as far as memory allows. The arena is not thread-safe. A zeroed
 * struct is an empty arena.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

#define SCRATCH_RESIDENT_BYTES_MAX (32u * 1024 * 1024) /* approximate limit of resident pages */

struct scratch {
    uint8_t *bytes;   /* NULL until the first allocation */
    size_t len;       /* bytes allocated */
    size_t room;      /* size of the file */
    size_t addresses; /* size of the mapping; len <= room <= addresses */
    int file;
    int statm;
    unsigned uses; /* calls of scratch_use since memory was last measured */
};

/* Allocates `len` uninitialised bytes, which are aligned for any type and valid until scratch_done. If `len` is a
 * multiple of 16, the next allocation follows without a gap. Fails with ERR_NO_SPACE if the disk is full,
 * with ERR_MEMORY if the arena lacks addresses, or with another disk error. */
enum err scratch_take(struct scratch *scratch, size_t len, void **out);

/* Like scratch_take, but also copies `bytes` into the new space. */
enum err scratch_copy(struct scratch *scratch, const void *bytes, size_t len, void **out);

/* Frees the last `len` bytes, a multiple of 16. */
void scratch_return(struct scratch *scratch, size_t len);

/* Call this for each item that is accessed. Some calls measure the resident memory. If it exceeds
 * SCRATCH_RESIDENT_BYTES_MAX, the pages are released. Pointers stay valid, because the kernel reloads released pages
 * from the file. */
void scratch_use(struct scratch *scratch);

/* Returns the size of this process's resident file-backed memory in bytes, or 0 if the size is unknown. */
size_t scratch_resident_bytes(const struct scratch *scratch);

/* True if `ulimit -v` makes the arena smaller than usual. */
bool scratch_has_address_limit(void);

void scratch_done(struct scratch *scratch);

/* Creates a file without a name in `dir`. Returns its descriptor, or -1 with errno. */
int scratch_open_unlinked(const char *dir);

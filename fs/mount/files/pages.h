/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a copy of the pages of one file as they were sent to the kernel. This module does no I/O.
 *
 * When the kernel writes a page back, only the bytes that differ from the copy are published. Publishing the whole page
 * could undo changes that other hosts have made to the rest of it.
 *
 * A zeroed struct pages is empty. Not thread safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/err.h"

struct pages {
    uint8_t *bytes; /* all pages from offset 0; only known pages are valid */
    uint8_t *known; /* 1 for each known page */
    size_t count;   /* capacity in pages */
};

void pages_done(struct pages *pages);

/* Records a read of `size` bytes at `offset` that returned `len` bytes. A short read marks the end of the file. If
 * memory runs out, the pages stay unknown. */
void pages_note_read(struct pages *pages, uint64_t offset, const void *bytes, size_t len,
                     size_t size);

/* Records a write(2) that also went into the page cache. */
void pages_note_write(struct pages *pages, uint64_t offset, const void *bytes, size_t len);

typedef enum err pages_changed_fn(void *arg, uint64_t offset, const void *bytes, size_t len);

/* Handles a writeback. Calls `changed` for each run of modified bytes. A page whose old bytes are unknown is reported
 * as modified in full. Stops at the first error and returns it, leaving the saved pages unchanged. */
enum err pages_write_back(struct pages *pages, uint64_t offset, const void *bytes, size_t len,
                          pages_changed_fn *changed, void *arg);

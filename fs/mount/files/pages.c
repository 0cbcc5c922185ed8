/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps copies of cached pages and compares written-back pages with them.
 *
 * All pages are stored in one allocation of the file's size. Only pages that were touched use physical memory.
 */
#include "fs/mount/files/pages.h"

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

/* The page size of every machine is a multiple of this. */
#define PAGE_BYTES 4096u

/* If a page has at least this many changed bytes, everything from the first to the last change is treated as one run.
 * Otherwise bytes that match by chance would split the change into many runs. */
#define DENSE_BYTES (PAGE_BYTES / 8 * 7)

void pages_done(struct pages *pages)
{
    free(pages->bytes);
    free(pages->known);
    *pages = (struct pages){0};
}

/* Makes room for the pages before `end`. */
static bool reserve(struct pages *pages, uint64_t end)
{
    size_t count = (size_t)howmany(end, PAGE_BYTES);
    if (count <= pages->count) {
        return true;
    }
    uint8_t *known = realloc(pages->known, count);
    if (known == NULL) {
        return false;
    }
    pages->known = known;
    uint8_t *bytes = realloc(pages->bytes, count * PAGE_BYTES);
    if (bytes == NULL) {
        return false;
    }
    pages->bytes = bytes;
    memset(known + pages->count, 0, count - pages->count);
    pages->count = count;
    return true;
}

void pages_note_read(struct pages *pages, uint64_t offset, const void *bytes, size_t len,
                     size_t size)
{
    if (size > 0 && offset % PAGE_BYTES == 0 && reserve(pages, offset + size)) {
        memset(pages->known + offset / PAGE_BYTES, 1, howmany(size, PAGE_BYTES));
        memset(pages->bytes + offset + len, 0, roundup(size, PAGE_BYTES) - len);
        pages_note_write(pages, offset, bytes, len);
    }
}

/* A partial write leaves a page unknown. The kernel reads such a page before it uses the page, and that read makes the
 * page known. */
void pages_note_write(struct pages *pages, uint64_t offset, const void *bytes, size_t len)
{
    if (len > 0 && reserve(pages, offset + len)) {
        memcpy(pages->bytes + offset, bytes, len);
        for (size_t page = howmany(offset, PAGE_BYTES); page < (offset + len) / PAGE_BYTES;
             page++) {
            pages->known[page] = 1;
        }
    }
}

/* ---- writeback ---- */

struct run {
    size_t start;
    size_t end;
};

/* Returns the first run of differing bytes at or after `start`. The run is empty if no bytes differ. */
static struct run next_run(const uint8_t *old, const uint8_t *new, size_t start, size_t len)
{
    while (start < len && old[start] == new[start]) {
        start++;
    }
    size_t end = start;
    while (end < len && old[end] != new[end]) {
        end++;
    }
    return (struct run){.start = start, .end = end};
}

/* If at least DENSE_BYTES bytes have changed, returns the run from the first to the last changed byte. Otherwise
 * returns an empty run. */
static struct run dense_run(const uint8_t *old, const uint8_t *new, size_t len)
{
    struct run all = {.start = len};
    size_t changed = 0;
    for (size_t i = 0; i < len; i++) {
        if (old[i] != new[i]) {
            all.start = MIN(all.start, i);
            all.end = i + 1;
            changed++;
        }
    }
    return changed >= DENSE_BYTES ? all : (struct run){0};
}

enum err pages_write_back(struct pages *pages, uint64_t offset, const void *bytes, size_t len,
                          pages_changed_fn *changed, void *arg)
{
    const uint8_t *new = bytes;
    enum err err = ERR_OK;
    for (size_t at = 0; at < len && err == ERR_OK; at += PAGE_BYTES) {
        size_t page = (size_t)((offset + at) / PAGE_BYTES);
        size_t page_len = MIN(len - at, PAGE_BYTES);
        if (offset % PAGE_BYTES != 0 || page >= pages->count || pages->known[page] == 0) {
            err = changed(arg, offset + at, new + at, page_len);
            continue;
        }
        const uint8_t *old = pages->bytes + page * PAGE_BYTES;
        struct run run = dense_run(old, new + at, page_len);
        if (run.end == run.start) {
            run = next_run(old, new + at, 0, page_len);
        }
        while (run.end > run.start && err == ERR_OK) {
            err = changed(arg, offset + at + run.start, new + at + run.start, run.end - run.start);
            run = next_run(old, new + at, run.end, page_len);
        }
    }
    if (err == ERR_OK) {
        pages_note_read(pages, offset, bytes, len, len);
    }
    return err;
}

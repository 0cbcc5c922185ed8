/* SPDX-License-Identifier: Apache-2.0
 *
 * Remembers the pages that a writable mapping may change, and can make the kernel write them back.
 *
 * Invariant: inode->mapped exists while an open file can be mapped for writing. It holds a copy of every page that the
 * kernel has read. A written-back page is compared with its copy, and only the changed bytes are published. Pages that
 * the kernel cached before inode->mapped existed have no copy, so they are invalidated. If a copy cannot be
 * allocated, the whole page is published.
 */
#include "fs/mount/files/mapped.h"

#include <stdlib.h>

#include <utlist.h>

#include "common/base/memory.h"

struct mapped {
    struct inode *inode;
    struct mapped *previous; /* in mount->mapped */
    struct mapped *next;
    struct pages pages;
    bool written; /* a page was written back since the last publish */
};

void mapped_open(struct mount *mount, struct inode *inode)
{
    if (inode->mapped == NULL) {
        inode->mapped = xcalloc(1, sizeof *inode->mapped);
        inode->mapped->inode = inode;
        DL_APPEND2(mount->mapped, inode->mapped, previous, next);
        if (inode->pages) {
            kinodes_invalidate_pages(mount, inode, NULL);
        }
    }
    inode->mappable_handles++;
}

void mapped_close(struct mount *mount, struct inode *inode)
{
    struct mapped *mapped = inode->mapped;
    if (--inode->mappable_handles == 0) {
        DL_DELETE2(mount->mapped, mapped, previous, next);
        pages_done(&mapped->pages);
        free(mapped);
        inode->mapped = NULL;
    }
}

void mapped_note_read(struct inode *inode, uint64_t offset, const void *bytes, size_t len,
                      size_t size)
{
    inode->pages = true;
    if (inode->mapped != NULL) {
        pages_note_read(&inode->mapped->pages, offset, bytes, len, size);
    }
}

void mapped_note_write(struct inode *inode, uint64_t offset, const void *bytes, size_t len)
{
    inode->pages = true;
    if (inode->mapped != NULL) {
        pages_note_write(&inode->mapped->pages, offset, bytes, len);
    }
}

/* ---- writeback ---- */

struct pages *mapped_note_writeback(struct inode *inode)
{
    if (inode->mapped == NULL) {
        return NULL;
    }
    inode->mapped->written = true;
    return &inode->mapped->pages;
}

bool mapped_is_written(const struct inode *inode)
{
    return inode->mapped != NULL && inode->mapped->written;
}

void mapped_note_published(struct inode *inode)
{
    if (inode->mapped != NULL) {
        inode->mapped->written = false;
    }
}

bool mapped_forget(struct mount *mount, struct inode *inode)
{
    if (inode->pages) {
        kinodes_invalidate_pages(mount, inode, NULL);
        return true;
    }
    return kinodes_are_being_invalidated(mount, inode);
}

bool mapped_write_back_of(struct mount *mount, struct inode *inode)
{
    return inode->mapped != NULL && mapped_forget(mount, inode);
}

void mapped_write_back(struct mount *mount)
{
    for (struct mapped *mapped = mount->mapped; mapped != NULL; mapped = mapped->next) {
        (void)mapped_forget(mount, mapped->inode);
    }
}

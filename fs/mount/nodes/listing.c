/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches one page of children per directory, and tracks the kernel's listings in progress.
 */
#include "fs/mount/nodes/listing.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/clock.h"
#include "common/base/limits.h"

/* The longest time that a thread is assumed to wait for a CPU after its READDIR was answered. */
#define CONSUMED_MS 10000u

#define SHORT_MIN 16u /* lower offsets are reserved for entries such as "." */

/* The end of a listing takes its offsets in turn from the free short ones above its last entry, if there are enough. */
#define ENDS_MIN 256u
#define ENDS_MAX 65536u

bool listing_is_well_formed(const Wire__Answer *answer)
{
    for (size_t i = 0; i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        if (entry->attr == NULL || entry->name.len == 0 || entry->name.len > NAME_BYTES_SHOWN) {
            return false;
        }
    }
    return true;
}

enum err listing_keep(struct mount *mount, struct inode *inode, uint64_t from,
                      const Wire__Answer *answer)
{
    listing_drop(mount, inode);
    if (!listing_is_well_formed(answer)) {
        return ERR_MALFORMED;
    }
    size_t bytes = sizeof(struct listing);
    for (size_t i = 0; i < answer->n_entries; i++) {
        bytes += sizeof(struct listing_entry) + answer->entries[i]->name.len + 1;
    }
    struct listing *listing = xmalloc(bytes);
    *listing = (struct listing){.dir = inode,
                                .from = from,
                                .grant = answer->grant,
                                .end = answer->end,
                                .count = answer->n_entries};
    char *name = (char *)&listing->entries[listing->count];
    for (size_t i = 0; i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        memcpy(name, entry->name.data, entry->name.len);
        name[entry->name.len] = '\0';
        listing->entries[i] =
            (struct listing_entry){.cookie = entry->cookie, .attr = *entry->attr, .name = name};
        name += entry->name.len + 1;
        listing->has_links = listing->has_links || entry->attr->links > 1;
        /* Update the inode if the child is already cached. */
        if (inode_find(mount, entry->attr->ino) != NULL) {
            (void)inode_take(mount, entry->attr, answer->grant, false /* make */);
        }
    }
    if (answer->grant != MIRROR_GRANT) {
        mount->grant_seen = MAX(mount->grant_seen, answer->grant);
    }
    inode->listing.page = listing;
    DL_APPEND2(mount->listings, listing, previous, next);
    return ERR_OK;
}

void listing_drop(struct mount *mount, struct inode *inode)
{
    struct listing *listing = inode->listing.page;
    if (listing == NULL) {
        return;
    }
    inode->listing.page = NULL;
    DL_DELETE2(mount->listings, listing, previous, next);
    bool has_promises = listing->grant != 0 && listing->grant != MIRROR_GRANT;
    for (size_t i = 0; i < listing->count && has_promises && mount->client != NULL; i++) {
        uint64_t ino = listing->entries[i].attr.ino;
        if (inode_find(mount, ino) == NULL) {
            client_forget(mount->client, ino, listing->grant);
        }
    }
    free(listing);
}

static bool lists_node(const struct listing *listing, uint64_t ino)
{
    size_t i = 0;
    while (i < listing->count && listing->entries[i].attr.ino != ino) {
        i++;
    }
    return i < listing->count;
}

void listing_of_child_drop(struct mount *mount, const struct inode *child)
{
    struct inode *parent = inode_find(mount, child->attr.parent);
    if (parent != NULL && parent->listing.page != NULL &&
        lists_node(parent->listing.page, child->ino)) {
        listing_drop(mount, parent);
    }
}

void listings_of_file_drop(struct mount *mount, uint64_t ino)
{
    struct listing *listing = NULL;
    struct listing *next = NULL;
    DL_FOREACH_SAFE2(mount->listings, listing, next, next)
    {
        if (lists_node(listing, ino)) {
            listing_drop(mount, listing->dir);
        }
    }
}

static uint64_t upper_half(const struct listing *listing, size_t index)
{
    return listing->entries[index].cookie >> 32;
}

size_t listing_usable(const struct listing *listing)
{
    size_t count = listing->count;
    while (!listing->end && count > 0 &&
           upper_half(listing, count - 1) == upper_half(listing, listing->count - 1)) {
        count--;
    }
    return count > 0 ? count : listing->count; /* A page must bring the reader forward. */
}

/* A cookie that would pass for a short offset is raised. That could skip a name only if a directory had two such
 * cookies, which is as unlikely as two equal ones. */
static uint64_t long_offset(const struct listing *listing, size_t index)
{
    return MAX(listing->entries[index].cookie, (uint64_t)INT32_MAX + 1);
}

static uint64_t end_offset(struct dir_listing *dir)
{
    size_t last = dir->page->count - 1;
    uint64_t half = upper_half(dir->page, last);
    uint64_t offset = long_offset(dir->page, last);
    dir->ends++;
    if (half >= SHORT_MIN && half + ENDS_MIN <= INT32_MAX) {
        return half + 1 + dir->ends % MIN(INT32_MAX - half, ENDS_MAX);
    }
    return offset < INT64_MAX - UINT32_MAX ? offset + dir->ends : offset;
}

uint64_t listing_offset(struct inode *inode, size_t index)
{
    const struct listing *listing = inode->listing.page;
    uint64_t half = upper_half(listing, index);
    bool has_next = index + 1 < listing->count;
    if (has_next && half >= SHORT_MIN && half != upper_half(listing, index + 1)) {
        return half;
    }
    return !has_next && listing->end ? end_offset(&inode->listing) : long_offset(listing, index);
}

uint64_t listing_cookie(uint64_t offset)
{
    if (offset < SHORT_MIN) {
        return 0;
    }
    return offset <= INT32_MAX ? offset << 32 | UINT32_MAX : offset;
}

bool listing_find(const struct listing *listing, uint64_t cookie, size_t *out_index)
{
    /* The cookies are in ascending order. */
    size_t low = 0;
    size_t high = listing->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (listing->entries[middle].cookie <= cookie) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *out_index = low;
    return cookie >= listing->from && (low < listing_usable(listing) || listing->end);
}

void listing_outdated(struct inode *inode)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (inode->listing.running > 0 || now_ms < inode->listing.changing_until_ms) {
        inode->listing.changing_until_ms = now_ms + CONSUMED_MS;
    }
    inode->listing.running = 0; /* This also forgets listings that programs have abandoned. */
}

bool listing_ended(struct inode *inode)
{
    inode->listing.running -= inode->listing.running > 0 ? 1 : 0;
    return listing_is_changing(inode);
}

bool listing_is_changing(const struct inode *inode)
{
    return clock_monotonic_ms() < inode->listing.changing_until_ms;
}

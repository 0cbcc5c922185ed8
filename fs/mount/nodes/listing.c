/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches one page of children per directory, and tracks the kernel's listings in progress.
 */
#include "fs/mount/nodes/listing.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "common/clock.h"
#include "common/limits.h"

/* The longest time that a thread is assumed to wait for a CPU after its READDIR was answered. */
#define TAKEN_IN_MS 10000u

static void listing_free(struct listing *listing)
{
    free(listing->entries);
    free(listing->names);
    free(listing);
}

static bool is_whole(const Wire__Answer *answer, size_t *out_names_bytes)
{
    *out_names_bytes = 0;
    for (size_t i = 0; i < answer->n_entries; i++) {
        const Wire__Entry *entry = answer->entries[i];
        if (entry->attr == NULL || entry->name.len == 0 || entry->name.len > NAME_BYTES_SHOWN) {
            return false;
        }
        *out_names_bytes += entry->name.len + 1;
    }
    return true;
}

enum err listing_keep(struct mount *mount, struct inode *inode, uint64_t from,
                      const Wire__Answer *answer)
{
    size_t names_bytes = 0;
    listing_drop(mount, inode);
    if (!is_whole(answer, &names_bytes)) {
        return ERR_MALFORMED;
    }
    struct listing *listing = calloc(1, sizeof *listing);
    if (listing == NULL) {
        return ERR_MEMORY;
    }
    listing->entries = calloc(answer->n_entries + 1, sizeof *listing->entries);
    listing->names = malloc(names_bytes + 1);
    if (listing->entries == NULL || listing->names == NULL) {
        listing_free(listing);
        return ERR_MEMORY;
    }
    char *name = listing->names;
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
    listing->from = from;
    listing->grant = answer->grant;
    listing->end = answer->end;
    listing->count = answer->n_entries;
    if (answer->grant > mount->grant_seen) {
        mount->grant_seen = answer->grant;
    }
    listing->dir = inode;
    inode->listing = listing;
    DL_APPEND2(mount->listings, listing, previous, next);
    return ERR_OK;
}

void listing_drop(struct mount *mount, struct inode *inode)
{
    struct listing *listing = inode->listing;
    if (listing == NULL) {
        return;
    }
    inode->listing = NULL;
    DL_DELETE2(mount->listings, listing, previous, next);
    for (size_t i = 0; i < listing->count && listing->grant != 0 && mount->client != NULL; i++) {
        uint64_t ino = listing->entries[i].attr.ino;
        if (inode_find(mount, ino) == NULL) {
            client_forget(mount->client, ino, listing->grant);
        }
    }
    listing_free(listing);
}

static bool shows(const struct listing *listing, uint64_t ino)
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
    if (parent != NULL && parent->listing != NULL && shows(parent->listing, child->ino)) {
        listing_drop(mount, parent);
    }
}

void listings_of_file_drop(struct mount *mount, uint64_t ino)
{
    struct listing *listing = NULL;
    struct listing *next = NULL;
    DL_FOREACH_SAFE2(mount->listings, listing, next, next)
    {
        if (shows(listing, ino)) {
            listing_drop(mount, listing->dir);
        }
    }
}

uint64_t listing_cookie(struct inode *inode, size_t index)
{
    const struct listing *listing = inode->listing;
    uint64_t cookie = listing->entries[index].cookie;
    bool is_last = listing->end && index + 1 == listing->count;
    return is_last && cookie < INT64_MAX - UINT32_MAX ? cookie + ++inode->listing_ends : cookie;
}

bool listing_find(const struct listing *listing, uint64_t cookie, size_t *out_index)
{
    if (listing->end && listing->count > 0 &&
        cookie > listing->entries[listing->count - 1].cookie) {
        *out_index = listing->count;
        return true;
    }
    if (cookie == listing->from) {
        *out_index = 0;
        return listing->count > 0 || listing->end;
    }
    /* Cookies ascend; among equal cookies the last entry counts. */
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
    return low > 0 && listing->entries[low - 1].cookie == cookie &&
           (low < listing->count || listing->end);
}

void listing_begun(struct inode *inode)
{
    inode->listings++;
}

void listing_outdated(struct inode *inode)
{
    uint64_t now_ms = clock_monotonic_ms();
    if (inode->listings > 0 || now_ms < inode->listings_ms) {
        inode->listings_ms = now_ms + TAKEN_IN_MS;
    }
    inode->listings = 0; /* This also clears abandoned listings. */
}

bool listing_ended(struct inode *inode)
{
    inode->listings -= inode->listings > 0 ? 1 : 0;
    return listing_is_changing(inode);
}

bool listing_is_changing(const struct inode *inode)
{
    return clock_monotonic_ms() < inode->listings_ms;
}

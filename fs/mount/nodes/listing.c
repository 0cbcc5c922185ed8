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
    struct listing *listing = malloc(bytes);
    if (listing == NULL) {
        return ERR_MEMORY;
    }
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

uint64_t listing_cookie(struct inode *inode, size_t index)
{
    const struct listing *listing = inode->listing.page;
    uint64_t cookie = listing->entries[index].cookie;
    bool is_last = listing->end && index + 1 == listing->count;
    return is_last && cookie < INT64_MAX - UINT32_MAX ? cookie + ++inode->listing.ends : cookie;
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
    /* The cookies are in ascending order. If several entries have the same cookie, the search finds the last one. */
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

/* SPDX-License-Identifier: Apache-2.0
 *
 * Caches a page of a directory's children, as the replica sent it. The kernel asks for a few entries at a time, so the
 * inode keeps the page until it has been consumed or an entry changes.
 *
 * Invariant: with each page the replica promises to report changes of the listed children. The mount keeps these
 * promises as long as it keeps the page. So the mount learns of each change of a child, and drops the page (changes.c).
 * Dropping a page releases the promises on children that have not been looked up.
 */
#pragma once

#include "common/wire/wire.h"
#include "fs/mount/nodes/inode.h"

/* The size of one page, as requested from the replica. */
#define LISTING_PAGE_BYTES (64u * KIB)

struct listing_entry {
    uint64_t cookie; /* cookie of the position after this entry */
    Wire__Attr attr;
    const char *name; /* NUL-terminated, owned by the listing */
};

struct listing {
    struct inode *dir;
    struct listing *previous; /* in mount->listings */
    struct listing *next;
    uint64_t from; /* cookie after which the page begins */
    uint64_t grant;
    bool end; /* this is the last page */
    /* True if the page lists a file with hard links. Changes made through the file's other names are not reported for
     * this directory. */
    bool has_links;
    size_t count;
    struct listing_entry entries[]; /* the names are stored after this array */
};

/* True if every entry in the answer to a ChildrenRead has attributes and a name that the kernel accepts. */
bool listing_is_well_formed(const Wire__Answer *answer);

/* Stores the answer to a ChildrenRead that started at cookie `from`, replacing the previous page. Fails with ERR_MALFORMED if listing_is_well_formed is false. */
enum err listing_keep(struct mount *mount, struct inode *inode, uint64_t from,
                      const Wire__Answer *answer);
void listing_drop(struct mount *mount, struct inode *inode);

/* Drops the parent's cached listing page if the page contains `child`. Call when the mount stops receiving change
 * events for `child` (it releases the replica's promise). Without those events, the page could become stale
 * unnoticed. */
void listing_of_child_drop(struct mount *mount, const struct inode *child);

/* Drops all cached listing pages that contain the file under any name. Call when the file's link count changes. */
void listings_of_file_drop(struct mount *mount, uint64_t ino);

/* The kernel continues a listing at an "offset". A cookie has 63 bits, but a 32-bit program without large-file support
 * fails at an offset above INT32_MAX. So an offset has one of two forms:
 *
 *     cookie              offset
 *     00001111 aaaaaaaa   00001111            short: after all cookies with this upper half
 *     00002222 bbbbbbbb   00002222 bbbbbbbb   long, because the short one would skip the next entry
 *     00002222 cccccccc   00002222
 *
 * Both forms keep their meaning when names are removed. Offsets do not ascend, so compare only cookies.
 *
 * listing_offset returns the offset after this entry of the cached page. The last entry of a directory gets a different
 * one in each reply. This is needed because the kernel builds one cached listing from the replies to several threads,
 * which it matches by offset. With equal offsets, it could append the end of a newer listing to an older listing. The
 * stale listing would then count as complete.
 *
 * listing_cookie returns the cookie after which a listing continues, or 0 for its beginning. */
uint64_t listing_offset(struct inode *inode, size_t index);
uint64_t listing_cookie(uint64_t offset);

/* Returns how many entries of the page the kernel may get. The offset of an entry depends on the next one. So the last
 * entries are left to the next page, which therefore overlaps this one. */
size_t listing_usable(const struct listing *listing);

/* Finds the index of the first entry after `cookie`. The index can equal `count` only on the last page (`end`). Returns
 * false if the position is not in this page. */
bool listing_find(const struct listing *listing, uint64_t cookie, size_t *out_index);

/* The kernel caches a listing reply by reply, and uses the cached listing once any thread has reached the end. Each
 * reply is stored by the thread that requested it, whenever that thread next runs. Suppose that a name changes after a
 * reply was sent. The thread might store that reply only after the invalidation for the change. The stale names would
 * then stay in the cache forever.
 *
 * These functions record that a name has changed, and that a listing in listing.running has ended. listing_ended
 * returns true if the kernel may have cached stale parts. In that case the mount must invalidate the kernel's listing
 * before it reports the end of the directory. */
void listing_outdated(struct inode *inode);
bool listing_ended(struct inode *inode);

/* True if a name changed during a recent listing of this directory. The mount then sends directory entries without
 * attributes. Otherwise the kernel could cache attributes that have become stale before the reading thread runs. */
bool listing_is_changing(const struct inode *inode);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A page of a directory's children, as the replica sent it. The kernel asks for a few entries at a time, so the inode
 * keeps the page until it has been consumed or an entry changes.
 *
 * Invariant: the promises that came with a page are kept as long as the page. So the mount learns of each change of a
 * child, and drops the page (changes.c). Dropping a page releases the promises on children that have not been looked
 * up.
 */
#pragma once

#include "common/wire.h"
#include "fs/mount/nodes/inode.h"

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
    /* The page has a file with hard links. Changes through its other names are not reported for this directory. */
    bool has_links;
    size_t count;
    struct listing_entry entries[]; /* followed by their names */
};

/* True if every entry in the answer to a ChildrenRead has attributes and a name that the kernel accepts. */
bool listing_is_well_formed(const Wire__Answer *answer);

/* Stores the answer to a ChildrenRead that started at cookie `from`, replacing the previous page. ERR_MEMORY,
 * ERR_MALFORMED (entries without attributes). */
enum err listing_keep(struct mount *mount, struct inode *inode, uint64_t from,
                      const Wire__Answer *answer);
void listing_drop(struct mount *mount, struct inode *inode);

/* Drops the parent's page if it lists this node. Call when the promise on the node is released. */
void listing_of_child_drop(struct mount *mount, const struct inode *child);

/* Drops all pages that list the file by any name. Call when its link count changes. */
void listings_of_file_drop(struct mount *mount, uint64_t ino);

/* Returns the kernel's cookie for the position after this entry. The last entry gets a different cookie in each reply.
 * Kernel threads list a directory concurrently and assemble one cached listing from replies of any age. With equal
 * cookies, the end of a newer listing could follow the last entry of an older one, and the kernel would accept the
 * stale listing as complete. */
uint64_t listing_cookie(struct inode *inode, size_t index);

/* Finds the index of the first entry after `cookie`; it equals `count` only if `end` is set. False: the position is not
 * in this page. */
bool listing_find(const struct listing *listing, uint64_t cookie, size_t *out_index);

/* The kernel caches the parts of a listing that its threads receive, and trusts them once any thread has seen the end.
 * A thread may receive a part before a name changes, but store it only after the invalidation. The stale names would
 * then stay in the cache for ever.
 *
 * These functions record that a listing has begun, that a name has changed, and that a listing has ended. listing_ended
 * returns true if stale parts may be cached: the kernel must then drop its listing before it is told the end. */
void listing_begun(struct inode *inode);
void listing_outdated(struct inode *inode);
bool listing_ended(struct inode *inode);

/* True if a name changed during a recent listing. The mount then sends entries without attributes: they could be stale
 * by the time the reading thread runs, and the kernel would still cache them as fresh. */
bool listing_is_changing(const struct inode *inode);

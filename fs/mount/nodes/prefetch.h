/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads ahead, so that a distant host does not wait one round trip for each name, directory and file.
 * The handlers report what programs do, and these rules decide what is fetched:
 *
 * 1. A lookup that has to ask the replica also lists its directory. A large directory needs several such lookups.
 * 2. The second file of a directory that has to be fetched brings all its small files. Symlinks and ACLs count separately.
 * 3. The second subdirectory that a program walks brings the listings of the whole tree. A program walks a directory if
 *    it lists it, or uses many nodes below it. If it reads many files of that tree, all its small files come too.
 *
 * The answers go into the ordinary caches (names.h, listing.h, content.h), with the ordinary promises. The functions
 * below only record what is wanted. The requests follow in the next iteration of the loop, behind the program's own.
 *
 * `caller` is the program's identity, or NULL if the replica needs none (caller.h).
 *
 * With a --no-root key, the mount fetches no ACLs, and only what the user may read. With consistency=linearizable it
 * fetches nothing.
 */
#pragma once

#include "fs/mount/base/caller.h"
#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/inode.h"

/* Call when a lookup in `dir` has to ask the replica. `has_changed` is true if only a change of that name is the
 * reason. */
void prefetch_note_miss(struct mount *mount, struct inode *dir, struct caller *caller,
                        bool has_changed);

/* Call when a lookup in `dir` has found `child`, before the kernel gets the reply. */
void prefetch_note_found(struct mount *mount, struct inode *dir, const struct inode *child,
                         struct caller *caller);

/* Call when a program begins to list `dir`. */
void prefetch_note_listing(struct mount *mount, struct inode *dir, struct caller *caller);

/* Call with a page that a program has asked for, after prefetch_note_listing. The page begins after cookie `from`. The
 * kernel wants attributes only with the first entries, so it will look up the others. */
void prefetch_note_page(struct inode *dir, uint64_t from, const Wire__Answer *answer);

/* Call when a program opens a file or reads a symlink, before the cached content is examined. `reads` is false if the
 * program needs no data. Drops data that was fetched ahead if the replica would refuse it to this caller.
 * Sets inode->is_wanted. */
void prefetch_note_open(struct mount *mount, struct inode *inode, struct caller *caller,
                        bool reads);

/* Call when the stored attributes of a node have to be fetched. */
void prefetch_note_xattrs(struct mount *mount, const struct inode *inode);

/* False if the cached names of `dir` come from a listing, and the caller lacks this `access` (R_OK, X_OK) to `dir`. The
 * replica must then answer, because the listing was made for another user. */
bool prefetch_may_serve(const struct inode *dir, const struct caller *caller, int access);

/* Drops all that was fetched ahead and not used. Call when events stop arriving, and at exit. Programs then wait for a
 * replica, as they would have without reading ahead. */
void prefetches_drop(struct mount *mount);

/* mount->prefetches. */
struct prefetches {
    struct prefetch *all;    /* the oldest first */
    struct prefetch *queued; /* those that have something to request, the most urgent first */
    struct timer run_timer;
    struct timer drop_timer;
    size_t held;           /* the sum of all inode->ahead.refs */
    uint64_t guessed;      /* children of directories that were listed ahead and not walked yet */
    uint64_t unread_bytes; /* the sum of all inode->ahead.unread_bytes */
    unsigned calls;        /* in flight */
    uint64_t call_bytes;   /* the expected size of their answers */
    uint64_t window_bytes; /* the limit for call_bytes, set when the first prefetch is made */
};

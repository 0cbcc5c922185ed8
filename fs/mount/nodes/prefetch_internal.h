/* SPDX-License-Identifier: Apache-2.0
 *
 * The state of reading ahead; private to prefetch.c, which decides what is wanted, and prefetch_run.c, which fetches it.
 */
#pragma once

#include "common/base/array.h"
#include "fs/mount/nodes/prefetch.h"

/* The kinds of children. A set of kinds is a mask of KIND_BIT. */
enum child_kind {
    CHILD_FILE,
    CHILD_LINK,
    CHILD_DIR,
    CHILD_XATTRS, /* the stored attributes of a child of any kind */
    CHILD_KINDS,
};

#define KIND_BIT(kind) (1u << (kind))

NAMED_ARRAY(prefetch_children, struct inode *);

/* One directory in which a program has been active lately, or which was listed ahead. */
struct prefetch {
    struct prefetch *prev; /* in prefetches->all */
    struct prefetch *next;
    struct prefetch *queued_prev; /* in prefetches->queued; NULL if it is not queued */
    struct prefetch *queued_next;
    struct mount *mount;
    struct inode *dir;     /* counted in its `refs` and `prefetches` */
    struct caller *caller; /* the requests carry this identity; one reference, or NULL */
    uint64_t until_ms;     /* when the prefetch is dropped */

    /* The accesses of programs (prefetch.c). */
    uint64_t first[CHILD_KINDS]; /* ino of the first child that was missed or walked, or 0 */
    uint32_t uses[CHILD_KINDS];  /* nodes below `dir` that were read, or for CHILD_DIR looked up */
    uint32_t misses;             /* cache misses in quick succession */
    uint64_t missed_ms;          /* loop time of the last one */
    bool is_walked;

    /* The nodes to fetch. */
    bool wants_listing;
    unsigned kinds;      /* these children are fetched */
    unsigned tree_kinds; /* these nodes are fetched in the whole subtree */

    /* The progress of the fetch (prefetch_run.c). */
    uint64_t guessed;                  /* this directory's share of prefetches->guessed */
    struct prefetch_children children; /* each is counted like `dir` */
    size_t next_child;     /* the wanted ones among the earlier children have been requested */
    struct request *page;  /* the request for a page in flight, or NULL */
    uint64_t cookie;       /* the next page begins after this cookie */
    uint64_t azxid;        /* of `dir` at the first page */
    uint64_t names_number; /* of `dir` at the first page; 0 if a name could not be cached */
    bool is_listed;        /* the last page has arrived, or the listing has failed */
};

/* Returns the prefetch of `dir`, which is made if necessary. Its requests are made for `caller` from now on. Returns
 * NULL if `dir` is NULL, if nothing may be fetched ahead there, or if memory runs out. */
struct prefetch *prefetch_of(struct mount *mount, struct inode *dir, struct caller *caller);

/* Keeps the prefetch for the full time again. */
void prefetch_renew(struct prefetch *prefetch);

/* Asks for the listing, unless it exceeds the limit. A directory that has been listed is listed again. */
void prefetch_want_listing(struct prefetch *prefetch);

/* Asks for the children of these kinds, as far as they are listed, and for the nodes of `tree_kinds` below them. */
void prefetch_want(struct prefetch *prefetch, unsigned kinds, unsigned tree_kinds);

/* Marks the directory as walked. Its children then no longer count as guessed, and its requests go first. */
void prefetch_set_walked(struct prefetch *prefetch);

/* Stops counting the inode's data as unread. */
void prefetch_set_read(struct mount *mount, struct inode *inode);

static inline enum child_kind prefetch_data_kind(const struct inode *inode)
{
    return inode->attr.kind == WIRE__KIND__KIND_SYMLINK ? CHILD_LINK : CHILD_FILE;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The unpublished changes of one inode, as the files publish*.c share them.
 */
#ifndef QUORUMFS_PUBLISH_INTERNAL_H
#define QUORUMFS_PUBLISH_INTERNAL_H

#include "fs/mount/base/process.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/files/refused.h"
#include "fs/mount/files/rights.h"
#include "fs/mount/files/unnamed.h"

/* Changes that are made on condition of a version. */
struct judged {
    bool is;
    uint32_t version;
    const struct handle *by; /* who makes them; NULL: by path, or closed since */
    bool is_whole;           /* who makes them has said that they may be published */
};

/* What is published as one entry. */
struct change {
    struct patch patch;
    uint64_t bytes; /* of memory */
    uint64_t
        replaces_ns; /* CLOCK_MONOTONIC at which it emptied a file with content; 0: it has not */
    struct judged judged;
    struct rights rights;
    struct refused refused; /* what it lacks: without it, it is not sent, as its writer knows */
    uint64_t fence;         /* oldest lock under which some of it was written; 0: none */
    struct caller *caller;  /* who has begun it; one reference, or NULL */
    struct author author;   /* that has written last */
    struct publish_waiter *waiters;
};

struct publish {
    struct mount *mount;
    struct inode *inode; /* one reference */
    struct publish *previous;
    struct publish *next;
    struct unnamed *unnamed; /* the file has no name yet: what is pending waits for one; or NULL */

    struct change pending;
    bool wanted; /* pending is to be published as soon as possible */
    bool under_way;
    struct change sent; /* under way */

    struct publish *held_previous; /* in publishes->held */
    struct publish *held_next;
    bool is_held;
    uint64_t sent_bytes;    /* its share of publishes->sent_bytes */
    uint64_t progress_ms;   /* loop time of the last part that arrived */
    int64_t changed_ns;     /* time of the last local change */
    uint64_t append_due_ms; /* 0: no */
    struct content *view;   /* cache of publish_content, or NULL */
    uint32_t view_of;       /* inode->content_number below it */
};

/* The length, and the data (replaces *out; ERR_MEMORY), under the pending patch, if that under way succeeds. */
uint64_t publish_length_below(const struct inode *inode);
enum err publish_data_below(const struct publish *publish, struct buffer *out);

/* Behind the last change. The inode may be gone afterwards. */
void publish_free_if_done(struct publish *publish);

/* The pending changes, of which there are some, are not to be published. `lost`: see handle.h. */
void publish_forget_pending(struct publish *publish, enum err err, enum err lost);

/* The view is to be made anew. */
void publish_view_drop(struct publish *publish);

#endif

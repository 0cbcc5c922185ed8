/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes the local changes of inodes, each as one log entry.
 *
 * Per inode there is at most one patch under way and one that gathers what came later; both are
 * seen by all programs of this host, in that order on top of the committed data.
 */
#ifndef QUORUMFS_PUBLISH_H
#define QUORUMFS_PUBLISH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/err.h"
#include "fs/mount/base/caller.h"
#include "fs/mount/files/patch.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/inode.h"

/* Waits for a publish. Embedded by the caller; lives until `done` or publish_cancel. */
struct publish_waiter {
    struct publish_waiter *next;
    struct publish *publish; /* NULL: does not wait */
    void (*done)(struct publish_waiter *waiter, enum err err);
    bool deaf; /* it wants to know when, not whether: no program hears of the error by it */
};

/* What stat shows of an inode with local changes; left as it is without. */
struct publish_view {
    uint64_t bytes;
    int64_t atime_ns;
    int64_t mtime_ns;
    int64_t ctime_ns;
    bool kills_suid_sgid; /* the bits go with the publish */
};

/* What is seen of the file through this open file; NULL: by all others. They differ while changes on condition
 * of a version are not committed. */
void publish_view_for(const struct inode *inode, const struct handle *viewer,
                      struct publish_view *view);
uint64_t publish_length_for(const struct inode *inode, const struct handle *viewer);

/* Changes: part of the next publish. ERR_FILE_TOO_BIG, ERR_LIMIT, ERR_MEMORY. */
enum err publish_set_length(struct mount *mount, struct inode *inode, uint64_t bytes);
enum err publish_write(struct mount *mount, struct inode *inode, uint64_t offset, const void *bytes,
                       size_t len);
enum err publish_append(struct mount *mount, struct inode *inode, const void *bytes, size_t len);
enum err publish_touch(struct mount *mount, struct inode *inode); /* The data stays as it is. */
void publish_kill_suid_sgid(struct inode *inode);
void publish_keep_suid_sgid(struct inode *inode); /* The mode has been set behind the change. */

/* What has just been changed was changed under this lock (owner_guard; 0: none). The ensemble refuses the publish if
 * the lock is gone then: the session that had it may have ended unnoticed. */
void publish_guard(struct inode *inode, uint64_t fence);

/* What has just been changed was changed by this user. What several users change at the same time is published as the
 * change of the first: each of them may write to the file. The last one is told as its writer: this thread (0: unknown) of
 * this user. */
void publish_made_by(struct inode *inode, struct caller *caller, pid_t tid, uint32_t uid);

bool publish_is_guarded(
    const struct inode *inode); /* Some of what is pending was changed under a lock. */

/* A lock of this session on the inode is being given back in order: what is not sent yet no longer depends on one. */
void publish_unguard(struct inode *inode, uint64_t session);

/* A write through this open file (of an append: at the end), or a new length, was refused with `err`. Then
 * what came through it before and is not published yet is not to be seen either:
 * - a new content is not published, which is answered `err` too, unless the program makes up for what is
 *   missing (refused.h);
 * - appended bytes are dropped, unless others have appended too; `err` is told once more;
 * - changes in place are kept: programs that make them have their own ways back. */
void publish_refuse_write(struct handle *handle, uint64_t offset, size_t len, enum err err);
void publish_refuse_length(struct handle *handle, enum err err);

/* Bytes by which files other than this one become shorter when all is published. */
uint64_t publish_bytes_given_back(const struct mount *mount, const struct inode *inode);

/* Changes wait to be published that did not come through this open file (NULL: none). */
bool publish_is_of_others(const struct inode *inode, const struct handle *handle);

/* What is pending, or begins to be by the change that has to follow at once, is published only if the data has
 * this version then. */
void publish_judge(struct mount *mount, struct inode *inode, const struct handle *handle,
                   uint32_t version);

/* Before a change without a condition: pending changes that have one lose, as the version will be another. */
void publish_overtake(struct inode *inode, const struct handle *handle);

/* What came through this open file is not to be published, unless others have changed the file too. */
void publish_abandon(const struct handle *handle);

/* The open file is being closed: what it has changed is nobody's to see. */
void publish_closed(const struct handle *handle);

/* The node of this name, if it has local changes; else NULL. */
struct inode *publish_find(const struct mount *mount, uint64_t parent, const char *name,
                           size_t name_len);

/* There are changes that are not under way yet: times may join them. */
bool publish_is_pending(const struct inode *inode);
/* A patch has been sent and is not answered yet; and it may have come through this open file. */
bool publish_is_under_way(const struct inode *inode);
bool publish_is_under_way_of(const struct inode *inode, const struct handle *handle);
void publish_set_mtime(struct inode *inode, int64_t mtime_ns);
void publish_set_mtime_now(struct inode *inode);
void publish_set_atime(struct inode *inode, int64_t atime_ns);

/* The view can be made only from the committed data (content_fetch first). */
bool publish_needs_base_for(const struct inode *inode, const struct handle *viewer);

/* The view as a content, with a reference; needs inode->content if publish_needs_base_for. NULL: no
 * memory. */
struct content *publish_content_for(struct inode *inode, const struct handle *viewer);

/* Some of the view, into *out (replaced); less at the end of the file. Only while there is an
 * inode->publish; needs inode->content if publish_needs_base_for. ERR_MEMORY. */
enum err publish_read(const struct inode *inode, const struct handle *viewer, uint64_t offset,
                      size_t size, struct buffer *out);

/* When a program began to replace the content, if that change is pending and visible (CLOCK_MONOTONIC); else 0. */
uint64_t publish_replaces_since_ns(const struct inode *inode);
/* That was a moment ago, so the program will probably finish soon. */
bool publish_is_being_replaced(const struct inode *inode);
/* The program has opened the file with O_TRUNC, and has written nothing yet. */
bool publish_is_only_emptied(const struct inode *inode);
/* The content before that change, as publish_content_for; needs inode->content. */
struct content *publish_replaced_content(struct inode *inode);

/* Who has made changes on condition of a version, which only that open file shows; NULL: nobody. */
const struct handle *publish_judged_by(const struct inode *inode);

/* The same for all who have not made the changes. */
static inline void publish_view(const struct inode *inode, struct publish_view *view)
{
    publish_view_for(inode, NULL, view);
}

static inline uint64_t publish_length(const struct inode *inode)
{
    return publish_length_for(inode, NULL);
}

static inline bool publish_needs_base(const struct inode *inode)
{
    return publish_needs_base_for(inode, NULL);
}

static inline struct content *publish_content(struct inode *inode)
{
    return publish_content_for(inode, NULL);
}

/* Loop time at which the publish under way was last seen to go on; 0: there is none. */
uint64_t publish_progress_ms(const struct inode *inode);

/* What came through this open file on condition of a version may be published now: nobody else decides that, as
 * it may be half of a content. */
void publish_is_whole(const struct handle *handle);

/* There are changes that publish_now would publish. */
bool publish_is_ready(const struct inode *inode);

/* Publishes what is pending. The waiter (NULL: nobody listens; then it is tried as long as the
 * session lives) is told when it and all before it is done. False: there is nothing to wait for. */
bool publish_now(struct inode *inode, struct publish_waiter *waiter);

/* Waits for what is under way now, and publishes nothing. False: there is nothing. */
bool publish_await(struct inode *inode, struct publish_waiter *waiter);
void publish_cancel(struct publish_waiter *waiter);

/* Publishes all that is pending, of all inodes; true: some are still under way. */
bool publish_all(struct mount *mount);

/* What is pending, or not sent yet, is not to be published: who waits for it is told ERR_SESSION_EXPIRED. */
void publish_drop_pending(struct inode *inode);

/* mount->publishes. */
struct publishes {
    struct publish *first; /* inodes with unpublished changes */
    struct publish *held;  /* of them, those that are under way and not sent yet (publish_run.c) */
    uint64_t sent_bytes;   /* of those that are sent and not answered */
    uint64_t progress_ms;  /* loop time at which one of them was last seen to go on */
    struct timer *appends;
    uint64_t patch_bytes; /* held in all patches */
    uint64_t lost_closes; /* publishes at RELEASE that failed for good */
    uint64_t last_stage;  /* send.c: names of staged writes */
    /* The ensemble has refused a change of the inode that was made under this lock. Set by parts.c. */
    void (*refused)(struct mount *mount, const struct inode *inode, uint64_t fence);
    /* A change of the inode is committed. Set by parts.c. */
    void (*published)(struct mount *mount, struct inode *inode);
};
enum err publishes_new(struct mount *mount); /* ERR_MEMORY */
void publishes_free(struct publishes *publishes);

/* Drops what is not published. */
void publish_done(struct mount *mount);

#endif

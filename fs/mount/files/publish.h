/* SPDX-License-Identifier: Apache-2.0
 *
 * Publishes the local changes of inodes, each as one log entry.
 *
 * An inode has at most one patch in flight and one pending patch, which collects later changes. Programs on this
 * host see both, in that order, on top of the committed data.
 *
 * A conditional change requires a version of the data (writer.h).
 */
#pragma once

#include "fs/mount/base/caller.h"
#include "fs/mount/files/patch.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/inode.h"

/* Waits for a publish. Embedded by the caller; lives until `done` or publish_cancel. */
struct publish_waiter {
    struct publish_waiter *next;
    struct publish *publish; /* NULL: not waiting */
    void (*done)(struct publish_waiter *waiter, enum err err);
    bool ignores_error; /* waits only for completion and reports no error to a program */
};

/* The attributes of a file that local changes can override. */
struct publish_view {
    uint64_t bytes;
    int64_t atime_ns;
    int64_t mtime_ns;
    int64_t ctime_ns;
    bool kills_suid_sgid; /* the publish clears these bits */
};

/* The functions without a `viewer` describe the file as it is seen by path, like those with a NULL viewer. An open file
 * also sees its own conditional changes. */
struct publish_view publish_view(const struct inode *inode);
uint64_t publish_length(const struct inode *inode, const struct handle *viewer);

/* These add a change to the next publish. ERR_FILE_TOO_BIG, ERR_LIMIT, ERR_MEMORY. */
enum err publish_set_length(struct mount *mount, struct inode *inode, uint64_t bytes);
enum err publish_write(struct mount *mount, struct inode *inode, uint64_t offset, const void *bytes,
                       size_t len);
enum err publish_append(struct mount *mount, struct inode *inode, const void *bytes, size_t len);
enum err publish_touch(struct mount *mount, struct inode *inode); /* changes only the mtime */

/* These decide whether the pending changes clear suid and sgid. The bits are kept if a chmod followed the changes. */
void publish_kill_suid_sgid(struct inode *inode);
void publish_keep_suid_sgid(struct inode *inode);

/* Records that the last change was made under this lock (owner_guard; 0: none). The ensemble refuses the publish if
 * the lock is gone by then, since the holder's session may have ended unnoticed. */
void publish_guard(struct inode *inode, uint64_t fence);

/* Records the user and thread (0: unknown) that made the last change. If several users have pending changes, the patch
 * is published with the first user's identity; each of them has write permission anyway. The last user is reported as
 * the author. */
void publish_note_author(struct inode *inode, struct caller *caller, pid_t tid, uint32_t uid);

/* True if a pending change was made under a lock. */
bool publish_is_guarded(const struct inode *inode);

/* Call when this session releases its lock on the inode normally. Unsent changes then no longer depend on a lock. */
void publish_unguard(struct inode *inode, uint64_t session);

/* Records that a write through this handle (for an append: at the end) or a new length was refused with `err`. The
 * effect on the handle's earlier unpublished changes depends on their kind:
 * - The publish of a new content fails with `err` too, unless the program supplies the missing part (refused.h).
 * - Appended bytes are dropped, unless others have appended too; `err` is reported once more.
 * - Changes in place are kept, because programs that make them have their own recovery. */
void publish_refuse_write(struct handle *handle, uint64_t offset, size_t len, enum err err);
void publish_refuse_length(struct handle *handle, enum err err);

/* The bytes that the unpublished changes of all other files will free. */
uint64_t publish_bytes_freed(const struct mount *mount, const struct inode *inode);

/* True if some pending changes did not come through this handle (NULL: if any are pending). */
bool publish_has_other_writers(const struct inode *inode, const struct handle *handle);

/* Makes the pending changes conditional: they are published only if the data then has this version. If none are
 * pending, the caller must add a change at once. */
void publish_require_version(struct mount *mount, struct inode *inode, const struct handle *handle,
                             uint32_t version);

/* Call before an unconditional change. Drops pending conditional changes of other handles, because the version will
 * no longer match. */
void publish_overtake(struct inode *inode, const struct handle *handle);

/* Drops the pending changes of this handle, unless others have changed the file too. */
void publish_abandon(const struct handle *handle);

/* Call when the handle is closed. Its conditional changes are then invisible until committed. */
void publish_closed(const struct handle *handle);

/* Returns the node with this name if it has unpublished changes; else NULL. */
struct inode *publish_find(const struct mount *mount, uint64_t parent, const char *name,
                           size_t name_len);

/* True if there are changes that are not in flight yet. */
bool publish_is_pending(const struct inode *inode);
/* True if a patch was sent and is not answered yet. publish_is_in_flight_for ignores a conditional patch of another
 * handle. */
bool publish_is_in_flight(const struct inode *inode);
bool publish_is_in_flight_for(const struct inode *inode, const struct handle *handle);

/* These set the times of the pending changes. */
void publish_set_mtime(struct inode *inode, int64_t mtime_ns);
void publish_set_mtime_now(struct inode *inode);
void publish_set_atime(struct inode *inode, int64_t atime_ns);

/* True if the view needs the committed data (call content_fetch first). */
bool publish_needs_base(const struct inode *inode, const struct handle *viewer);

/* Returns the file's data with one reference. Requires inode->content if publish_needs_base. NULL: no memory. */
struct content *publish_content(struct inode *inode);

/* Reads part of the view into *out (replaced); short at the end of the file. Requires inode->publish, and
 * inode->content if publish_needs_base. ERR_MEMORY. */
enum err publish_read(const struct inode *inode, const struct handle *viewer, uint64_t offset,
                      size_t size, struct buffer *out);

/* Returns the time (CLOCK_MONOTONIC) at which a program began to replace the content, or 0 if no such change is pending
 * and visible. */
uint64_t publish_replaces_since_ns(const struct inode *inode);
/* True if the replacement began a moment ago, so the program will probably finish soon. */
bool publish_is_being_replaced(const struct inode *inode);
/* True if the program has opened the file with O_TRUNC and written nothing yet. */
bool publish_is_only_emptied(const struct inode *inode);
/* The content before the replacement, as publish_content; needs inode->content. */
struct content *publish_replaced_content(struct inode *inode);

/* The handle with uncommitted conditional changes, or NULL. No other handle sees these changes. */
const struct handle *publish_conditional_writer(const struct inode *inode);

/* Loop time at which the publish in flight last made progress; 0: there is none. */
uint64_t publish_progress_ms(const struct inode *inode);

/* Allows the conditional changes of this handle to be published. Only their writer may decide that, because the new
 * content may still be incomplete. */
void publish_mark_complete(const struct handle *handle);

/* True if publish_now has changes to publish. */
bool publish_is_ready(const struct inode *inode);

/* Publishes the pending changes. Calls the waiter when they and all earlier changes are done. With waiter NULL, the
 * publish is retried as long as the session lives. False: there is nothing to wait for. */
bool publish_now(struct inode *inode, struct publish_waiter *waiter);

/* Waits for the patch in flight, without publishing anything. False: there is none. */
bool publish_await(struct inode *inode, struct publish_waiter *waiter);
void publish_cancel(struct publish_waiter *waiter);

/* Publishes the pending changes of all inodes. True if some are still in flight. */
bool publish_all(struct mount *mount);

/* Drops all changes that are not sent yet. Their waiters get ERR_SESSION_EXPIRED. */
void publish_drop_pending(struct inode *inode);

/* mount->publishes. */
struct publishes {
    struct publish *first;  /* inodes with unpublished changes */
    struct publish *queued; /* in flight, but queued for sending (publish_run.c) */
    uint64_t sent_bytes;    /* size of the patches sent and not answered */
    uint64_t progress_ms;   /* loop time of the last progress of any publish */
    struct timer *appends;
    uint64_t patch_bytes; /* size of all patches */
    uint64_t lost_closes; /* failed publishes that no program was told about */
    uint64_t last_stage;  /* send.c: last id of a staged write */
    /* Called when the ensemble refuses a change made under this lock. Set by modules.c. */
    void (*refused)(struct mount *mount, const struct inode *inode, uint64_t fence);
    /* Called when a change of the inode is committed. Set by modules.c. */
    void (*published)(struct mount *mount, struct inode *inode);
};
enum err publishes_new(struct mount *mount); /* ERR_MEMORY */
void publishes_free(struct publishes *publishes);

/* Drops all unpublished changes. */
void publish_done(struct mount *mount);

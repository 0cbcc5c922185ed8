/* SPDX-License-Identifier: Apache-2.0
 *
 * Open files: the processes that opened them and wrote through them.
 */
#ifndef QUORUMFS_HANDLE_H
#define QUORUMFS_HANDLE_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/mount/base/caller.h"
#include "fs/mount/base/process.h"
#include "fs/mount/files/publish_when.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/inode.h"

/* Processes that wrote through one open file; with more it is published at RELEASE only. */
#define HANDLE_WRITERS_MAX 16u

struct handle {
    struct inode *inode;     /* one reference */
    struct handle *previous; /* in inode->handles */
    struct handle *next;
    struct handle *all_previous; /* in mount->handles */
    struct handle *all_next;
    uint64_t nodeid;         /* of the kinode that counts it (version.h); 0: none does */
    bool keeps_version;      /* it reads the version of that kinode; else it follows the file */
    uint64_t contents_asked; /* kinode->contents when its program last asked for attributes */
    bool is_locker;          /* a lock was asked for through it */
    int flags;               /* of open(2) */
    uint64_t opened_ms;      /* loop time */
    uint64_t opened_mark;    /* mount->change_count */
    uint64_t opened_mzxid;   /* of the file */
    bool owes_finish;      /* unfinished.h: it has made the file, and readers elsewhere may wait */
    bool owes_close;       /* the same, and watchers elsewhere have not heard CLOSE_WRITE */
    bool names_unchecked;  /* the way to the file may have changed before the open (lock.c) */
    bool path_is_doubtful; /* a directory on that way had just been moved, so it gets no lock */
    pid_t opener_tid;
    struct process opener;
    struct caller *caller; /* who opened it; one reference, or NULL */
    struct process writers[HANDLE_WRITERS_MAX];
    size_t writer_count;
    bool writers_unknown; /* too many, or from another pid namespace */
    bool written;         /* unpublished writes came through it */
    bool truncated;       /* its O_TRUNC is not yet published */
    bool sent;            /* changes that came through it are under way */
    /* Not ERR_OK: the new content that was written through it is lost. The next bytes would end up in the
     * old content, so they are refused with this error until the program empties the file once more. */
    enum err lost;
    enum err failed; /* why changes that came through it were not published, if nobody was told */
    bool judged;     /* writer.h: its next publish needs this version of the data */
    uint32_t version_wanted;
    bool dead;             /* lease.c: what it has had of the session may be another's */
    bool direct;           /* reads and writes pass the page cache by */
    bool flushes;          /* the kernel tells of each close(2) of it */
    struct release *locks; /* lock.c: one for each owner that has some through it */
    struct owned *owned;   /* lifetime.c: the node that goes with it, or NULL */
};

/* tid: the opening thread. NULL: no memory. */
struct handle *handle_open(struct mount *mount, struct inode *inode, int flags, pid_t tid);
void handle_close(struct mount *mount, struct handle *handle);

void handle_close_all(struct mount *mount);

/* True if the kinode has readers or writers, all of which are other threads than `tid` and have opened it a moment ago:
 * they will probably close it soon. */
bool handle_users_may_leave(const struct mount *mount, const struct inode *inode,
                            const struct kinode *kinode, pid_t tid);

/* An open file of this thread that keeps the version of this kinode, or NULL. */
struct handle *handle_find_reader(const struct inode *inode, uint64_t nodeid, pid_t tid);

/* The open file through which this thread could have written the file, but has not; or NULL. */
struct handle *handle_find_unwritten(const struct inode *inode, pid_t tid);

/* True if the process of this thread has unpublished changes in the file. */
bool handle_is_written_by(const struct inode *inode, pid_t tid);

bool handle_is_writer(const struct handle *handle);

/* An open(2) with these flags may change the file: that with O_RDONLY | O_TRUNC does, too. */
bool handle_may_change(int flags);
/* These are the flags of an OPEN for execve(2). */
bool handle_executes(int flags);

/* A write came through it, by this thread (0: unknown or none). */
void handle_note_write(struct handle *handle, pid_t tid);

/* A page of a mapping came. The kernel sends it through any open file that has one, whoever wrote. */
void handle_note_page(struct inode *inode);

/* All that is known about a FLUSH by this thread. */
struct publish_question handle_question(const struct mount *mount, struct handle *handle,
                                        pid_t tid);

/* An operation of this host has removed the node, or put another in the place of this name, which the
 * tables still show: programs that have it open go on with it, though it is gone. Nodes that nobody
 * has open need not be told. */
void handle_note_replaced(struct mount *mount, uint64_t parent, const char *name, size_t name_len);

/* This thread ends by a signal, closes the last copy of it, and has only begun: it has emptied the file and
 * written nothing, or its changes need a version of the data. */
bool handle_is_abandoned(const struct mount *mount, const struct handle *handle, pid_t tid);

/* Changes that came through it wait to be published. */
bool handle_has_changes(const struct handle *handle);

/* Before ftruncate(2) through it: to 0 begins a new content and takes `lost` back, else that is returned. */
enum err handle_resize(struct handle *handle, off_t length);

/* Those of all handles: are under way now; have failed (false: all that they came through is closed); were new content,
 * which is lost with this error; are forgotten before they were sent (`lost`: as the field; ERR_OK: they were changes in
 * place). */
void handle_changes_sent(struct inode *inode);
bool handle_changes_failed(struct inode *inode, enum err err);
void handle_changes_lost(struct inode *inode, enum err lost);
void handle_changes_dropped(struct inode *inode, enum err err, enum err lost);

/* The error that its program is to hear of now: each failure once, and a lost content until the file is emptied. */
enum err handle_take_error(struct handle *handle);

#endif

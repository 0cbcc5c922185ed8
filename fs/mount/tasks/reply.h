/* SPDX-License-Identifier: Apache-2.0
 *
 * Builds the replies that the tree, the mount's own files and the view of the past share.
 */
#pragma once

#include "fs/mount/tasks/task.h"

/* The cookies of a listing after ".", ".." and DATA_NAME. The replica assigns all others (16 and up, stable as long as
 * the entry exists). */
#define COOKIE_SELF   1u
#define COOKIE_PARENT 2u
#define COOKIE_DATA   3u

/* The reply to a READDIR or READDIRPLUS. All replies share one buffer, so only one can be built at a time. */
struct dirents {
    fuse_req_t req;
    uint64_t offset; /* the cookie after which the reply begins */
    size_t size;     /* of the kernel's buffer */
    bool plus;       /* READDIRPLUS */
    size_t len;
    bool is_full; /* an entry did not fit */
};

/* Call in the handler of the request. One handler serves both kinds of request. */
struct dirents dirents_begin(fuse_req_t req, size_t size, off_t offset);
/* True if an entry with this name fits. After one false result, all later calls return false too. */
bool dirents_has_room(struct dirents *dirents, const char *name);
/* Adds an entry if it fits. If entry->ino is not 0, the kernel counts the entry as a lookup. */
void dirents_add(struct dirents *dirents, const char *name, const struct fuse_entry_param *entry,
                 uint64_t cookie);
/* Adds an entry that is no lookup, if it fits and comes after the offset. */
void dirents_add_name(struct dirents *dirents, const char *name, uint64_t st_ino, mode_t type,
                      uint64_t cookie);
/* Adds "." and ".." in that way. */
void dirents_add_dots(struct dirents *dirents, uint64_t st_ino, uint64_t parent_st_ino);
/* Sends the reply, or EINVAL if not even one entry has fit. Returns false if the caller has been killed. */
bool dirents_reply(const struct dirents *dirents);

/* Answers a READLINK and ends the task. */
void reply_target(struct task *task, const void *target, size_t len);

/* The handlers for a file that has nothing to save, and is always ready to be read. */
void reply_flush(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi);
void reply_fsync(fuse_req_t req, fuse_ino_t nodeid, int datasync, struct fuse_file_info *fi);
void reply_poll(fuse_req_t req, fuse_ino_t nodeid, struct fuse_file_info *fi,
                struct fuse_pollhandle *handle);

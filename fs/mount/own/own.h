/* SPDX-License-Identifier: Apache-2.0
 *
 * The mount's own files: the folder OWN_NAME in its root, which no listing shows (docs/filesystem.md, "The
 * mount's own files").
 */
#pragma once

#include "fs/mount/tasks/task.h"

/* Operations on nodeids for which inode_is_own() is true. The table from own_operations is tried first, then own_files,
 * which all files share. An operation that both lack is refused. */
const struct fuse_lowlevel_ops *own_operations(fuse_ino_t nodeid);
extern const struct fuse_lowlevel_ops own_files;

/* Returns the number that the nodeid encodes besides the file's index; 0: none. */
uint64_t own_number(fuse_ino_t nodeid);

/* Returns the nodeid of an empty directory; `number` must not be 0. */
fuse_ino_t own_folder(uint64_t number);

/* Replies to the OPEN of a text file with this text, or with the error. Takes ownership of the text. */
void own_reply_text(struct task *task, struct buffer *text, enum err err);

/* Replies to the OPEN of a file that has no offsets. False: the open was interrupted, so no RELEASE follows. */
bool own_reply_stream(fuse_req_t req, struct fuse_file_info *fi, void *handle);

/* ---- the files ---- */

/* Each replies to the OPEN with own_reply_text. Only members_text asks the replica; the others work in any state of
 * the ensemble. */
void status_text(struct task *task);
void metrics_text(struct task *task);
void members_text(struct task *task);

/* Counts the files with content that no replica has yet. */
uint64_t status_unpublished(const struct mount *mount);

extern const struct fuse_lowlevel_ops ctl_operations;
extern const struct fuse_lowlevel_ops stream_operations;

/* Ends all watches; task_fail_all fails the waiting readers. Call after client_close and before its `done`. */
void stream_end_all(struct mount *mount);

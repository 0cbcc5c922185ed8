/* SPDX-License-Identifier: Apache-2.0
 *
 * The mount's own files: the folder OWN_NAME in its root, which no listing shows (docs/filesystem.md, "The
 * mount's own files").
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "common/buffer.h"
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

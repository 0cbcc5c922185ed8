/* SPDX-License-Identifier: Apache-2.0
 *
 * The three kinds of program that the mount recognizes, because they cannot work with old versions (nodes/version.h).
 * Each of them only gets the behaviour of a local disk. All other such programs need the option versions=off.
 */
#pragma once

#include "fs/mount/nodes/inode.h"

/* An overlay filesystem never drops the names that it has looked up. It returns ESTALE forever if such a name resolves
 * to another kernel inode. So each file below a layer has only one kernel inode.
 *
 * Call recognized_note_statfs for each STATFS of a directory, because an overlay sends one for each layer while it is
 * being mounted. recognized_is_in_layer is true if the node is a layer or is below one. */
void recognized_note_statfs(struct mount *mount, struct inode *dir, pid_t tid);
bool recognized_is_in_layer(struct mount *mount, const struct inode *inode);

/* True if the blocked thread `tid` belongs to an NFS server. Such a server keeps one open file for many successive
 * clients, and its file handles cannot follow a name to another kernel inode. */
bool recognized_serves_nfs(struct kinode *kinode, pid_t tid);

/* nginx with open_file_cache keeps a file open with O_NONBLOCK, but gets the length by calling stat(2) on the name. It
 * would combine the new length with the old content.
 *
 * Call this function for each LOOKUP of a file. If thread `tid` has an old version of the file open in that way, returns
 * the open file, which must become a tailing reader. Returns NULL if readers without O_NONBLOCK share the version. */
struct handle *recognized_note_lookup(struct inode *inode, pid_t tid);

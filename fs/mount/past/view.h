/* SPDX-License-Identifier: Apache-2.0
 *
 * The view of the past. In each directory DIR that a history covers, DIR/.quorumfs/at/MOMENT shows DIR as it was at
 * that moment (docs/using/history.md, "Earlier versions in a mount"). The view is read-only and appears in no listing
 * of the tree.
 *
 * The view cannot use the mount's inodes. They hold one state for each ino, and never go back to an older one. But
 * `diff .quorumfs/at/8101/f f` needs two states of one node at once. So the view has its own nodes and nodeids
 * (view_node.h), and its own handlers. In that example the lookup of 8101 fixes the moment (view_moments.c), and the
 * lookup of f asks the replica for that path at that moment (view_past.c).
 *
 * A moment does not exist if it is in the future, or if the history has dropped it. Its open files then give ESTALE
 * within a second. Changes and exclusive locks give EROFS. Permissions are those of that time, on the whole path from
 * the root of the mount. Files lack set-user-ID, set-group-ID and capabilities. If a file was moved into a subdirectory
 * that later got a setting of its own, the outer history does not show it at its old path either.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "fs/mount/past/view_node.h"

/* The name of the directory that lists the "moments", which are the points in a history. This directory is inside
 * OWN_NAME. */
#define VIEW_MOMENTS_NAME "at"

/* Operations on nodeids for which view_has() is true. The table lacks all operations that change something. */
extern const struct fuse_lowlevel_ops view_operations;

/* Handles the LOOKUP by which a program enters the view of the past of `dir`. Normally the program looks up OWN_NAME in
 * `dir`. The mount's root is an exception, because OWN_NAME holds the mount's own files there. In the root, the view
 * begins at VIEW_MOMENTS_NAME inside OWN_NAME. Replies with ENOENT if no history covers `dir`. */
void view_enter(fuse_req_t req, fuse_ino_t dir);

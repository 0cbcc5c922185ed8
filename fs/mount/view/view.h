/* SPDX-License-Identifier: Apache-2.0
 *
 * The view of the past: DIR/.quorumfs/at/MOMENT/... in each directory to which a history applies (docs/history.md,
 * "The past in a mount"). It is read-only, and no listing of the tree shows it.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "fs/mount/view/view_node.h"

/* The directory of the moments, in OWN_NAME. */
#define VIEW_MOMENTS_NAME "at"

/* Operations on nodeids for which view_has() is true. The table lacks all operations that change something. */
extern const struct fuse_lowlevel_ops view_operations;

/* Answers the LOOKUP by which a program enters the view of a directory. The name looked up is OWN_NAME in that
 * directory. For the root of the mount it is VIEW_MOMENTS_NAME, among the mount's own files. ENOENT: no history
 * applies. */
void view_enter(fuse_req_t req, fuse_ino_t dir);

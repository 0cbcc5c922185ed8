/* SPDX-License-Identifier: Apache-2.0
 *
 * `.quorumfs/events`: a stream of lines, one for each change below the mount (fs/client/watch_text.h), with paths
 * relative to the mount's root. Each open file is a separate stream. It starts at the time of the open, or after
 * the zxid given in the file name or the first write.
 *
 * A read blocks until the next line, without a timeout. A slow reader holds one batch of lines in memory and
 * eventually gets a line that reports the gap.
 */
#pragma once

#define FUSE_USE_VERSION 314
#include <fuse_lowlevel.h>

#include "fs/mount/base/mount.h"

extern const struct fuse_lowlevel_ops stream_operations;

/* Ends all watches; task_fail_all fails the waiting readers. Call after client_close and before its `done`. */
void stream_end_all(struct mount *mount);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Asks a mount that another process serves, for mount(8).
 */
#pragma once

#include "common/base/buffer.h"
#include "fs/mount/base/mount_options.h"

/* Sets `out` to the value of `key` in the mount's status, as a C string. It is empty if there is no such line. On failure,
 * returns false and sets errno. */
bool running_status(const char *mountpoint, const char *key, struct buffer *out);

/* True if a working mount of the same servers, key and subtree is on the mount point. `mount -a` cannot tell that by itself,
 * because mountinfo shows another source and another root than fstab. */
bool running_has_source(const struct mount_options *options);

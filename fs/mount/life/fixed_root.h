/* SPDX-License-Identifier: Apache-2.0
 *
 * A mount that names no directory shows that of its key. Each new process reads the key file again, and that may hold a key
 * for another directory by then. But programs rely on their paths, and quorumctl takes the directory from /proc/mounts. So
 * the first root stays until the mount is stopped. For a mount of /config:
 *
 *     the new key is for   a reload     the process after a crash
 *     /config              takes it     takes it
 *     /                    is refused   takes it, and shows /config
 *     /other               is refused   goes on with the previous key
 */
#pragma once

#include "common/base/limits.h"
#include "fs/mount/base/mount_options.h"

/* Appends a sentence that names both directories, and the remedy. */
void fixed_root_explain(const char *root, const char *key_root, struct buffer *out);

/* Returns false if a key for `key_root` does not reach `root`, which is empty at the first start. Logs a warning if a new
 * mount with this key would not show `root`. */
bool fixed_root_check_key(const struct mount_options *options, const char *root,
                          const char *key_root);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps local paths to mounts, and to paths in their trees.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>

#include "common/base/buffer.h"

struct ctl;

/* Sets the empty `out` to an absolute local path without links and "..", as a C string. The path need not exist. */
enum err ctl_real_path(const char *path, struct buffer *out);

/* Finds the mount file, or the fstab, that has a quorumfs mount at or above such a path. The mount need not run. */
bool ctl_find_configured_mount(const char *real, char out_file[static PATH_MAX]);

/* Handles --mount PATH by selecting the ensemble that is mounted there. On failure, prints an error and returns
 * false. */
bool ctl_use_mount(struct ctl *ctl, const char *path);

/* Converts an argument to a path in the tree, and stores the path in `out` as a C string. Follows no link in the
 * tree; resolve.h does that. Call this before ctl_connect.
 * Without --server and --mount, a path inside a quorumfs mount also selects the ensemble of that mount. Fails with
 * ERR_BAD_NAME or ERR_NAME_TOO_LONG. Fails with ERR_INVALID if an earlier argument was in a different mount. On a
 * host with host.conf, fails with ERR_CONFIG for a path in a mount that is not running. */
enum err ctl_path(struct ctl *ctl, const char *argument, struct buffer *out);

/* Converts the absolute target of a link, a C string, in place to a path in the tree that still has its "..". Fails with
 * ERR_ACCESS if the target is not in the mount that the user named. */
enum err ctl_path_of_target(const struct ctl *ctl, struct buffer *target);

/* Lets a command that needs only locks and ephemeral nodes go through the mount that the user named. The command does
 * so if it cannot read the mount's key, or if the mount has none and its servers do not answer. Call after ctl_path and
 * before ctl_connect. If there is no way to the ensemble, prints an error that ends with "use --key, or " and
 * `alternative`, and returns false. */
bool ctl_allow_relay(struct ctl *ctl, const char *alternative);

/* Makes root use the socket of a replica on this host instead of the mount's key, if that replica belongs to the mount's
 * ensemble. Call after ctl_path and before ctl_connect, in a command that needs an administrator. */
void ctl_prefer_socket(struct ctl *ctl);

/* Like ctl_prefer_socket, for a user who may not read the mount's key. The socket knows the user, so it grants nothing new. */
void ctl_use_socket_if_keyless(struct ctl *ctl);

/* Returns $TMPDIR, or `fallback` if that is unset or empty. */
const char *ctl_temporary_dir(const char *fallback);

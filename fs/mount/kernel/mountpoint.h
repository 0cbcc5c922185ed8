/* SPDX-License-Identifier: Apache-2.0
 *
 * The mount point: checking it, finding a mount on it, and unmounting.
 */
#pragma once

#include <stdbool.h>

#include "common/buffer.h"
#include "common/err.h"

/* Checks that `path` is an empty directory and not yet a mount point. A dead quorumfs mount at `path` is detached
 * first. Stores the absolute path in *out, which the caller frees. On failure, returns ERR_INVALID and writes a message
 * to `error`. */
enum err mountpoint_prepare(const char *path, char **out, struct buffer *error);

/* Appends to `error` a sentence that explains why mounting on this path failed. It names the likely cause and the
 * remedy, both for a host and for a container. */
void mountpoint_explain_failure(const char *path, struct buffer *error);

/* Returns the absolute form of `path` if quorumfs is mounted there, and NULL otherwise. A dead mount counts too. The
 * caller frees the result. */
char *mountpoint_find(const char *path);

/* Unmounts a dead mount of ours on this path, if there is one. */
void mountpoint_detach_dead(const char *path);

/* Unmounts. With `force`, a busy mount is unmounted too, and its open files become unusable. */
void mountpoint_detach(const char *path, bool force);

/* mountpoint_abort aborts the FUSE connection of a mount, so that no process waits for the mount any more. Get `minor`
 * from mountpoint_minor right after mounting. If `minor` is 0 (unknown), the abort does nothing. */
unsigned mountpoint_minor(const char *path);
void mountpoint_abort(unsigned minor);

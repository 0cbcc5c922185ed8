/* SPDX-License-Identifier: Apache-2.0
 *
 * The mount point: checking it, finding a mount on it, and unmounting.
 */
#pragma once

#include <stdbool.h>

#include "common/buffer.h"
#include "common/err.h"

/* Checks that `path` is an empty directory and not yet a mount point, and stores its absolute path in *out (malloc).
 * Detaches a dead quorumfs mount there first. ERR_INVALID: `error` has one sentence. */
enum err mountpoint_prepare(const char *path, char **out, struct buffer *error);

/* Appends to `error` one sentence about a failed mount on this path: the likely cause, and the remedy on a host and in
 * a container. */
void mountpoint_explain_failure(const char *path, struct buffer *error);

/* Returns the absolute path (malloc) if quorumfs is mounted there, alive or dead; else NULL. */
char *mountpoint_find(const char *path);

/* Unmounts a dead mount of ours on this path, if there is one. */
void mountpoint_detach_dead(const char *path);

/* Unmounts. `force` also unmounts a busy mount and cuts off its open files. */
void mountpoint_detach(const char *path, bool force);

/* mountpoint_abort aborts the FUSE connection of a mount, so that no process waits for it any more. Get `minor` from
 * mountpoint_minor right after mounting; with 0 (unknown) the abort does nothing. */
unsigned mountpoint_minor(const char *path);
void mountpoint_abort(unsigned minor);

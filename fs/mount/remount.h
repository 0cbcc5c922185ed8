/* SPDX-License-Identifier: Apache-2.0
 *
 * `mount -o remount`, which runs in a process separate from the mount's.
 */
#pragma once

#include "common/buffer.h"
#include "common/err.h"
#include "fs/mount/base/mount_options.h"

/* Makes the mount on options->mountpoint read-only or writable and sets its kernel flags (nosuid, noexec, ...). All
 * other options stay unchanged. ERR_INVALID: `error` has one sentence, and nothing that was read-only has become
 * writable. */
enum err remount(const struct mount_options *options, struct buffer *error);

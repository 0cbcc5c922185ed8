/* SPDX-License-Identifier: Apache-2.0
 *
 * Implements `mount -o remount`. This code runs in its own process, not in the one that serves the mount.
 */
#pragma once

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "fs/mount/base/mount_options.h"

/* Makes the mount on options->mountpoint read-only or writable, and sets its kernel flags (nosuid, noexec, ...). All
 * other options stay unchanged. On failure, returns ERR_INVALID and writes a message to `error`. A failure never makes
 * a read-only mount writable. */
enum err remount(const struct mount_options *options, struct buffer *error);

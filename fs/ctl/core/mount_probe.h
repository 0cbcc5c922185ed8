/* SPDX-License-Identifier: Apache-2.0
 *
 * Accesses a mount's own files with a time limit, because the mount's process may be frozen. The functions that return an
 * int give 0 or an errno, which is ETIMEDOUT if the mount has not answered.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buffer.h"

/* The text of `.quorumfs/status`. */
struct mount_probe {
    char text[16384]; /* has room for the longest roster */
};

/* After an error the text is empty. A bind mount of a subdirectory gives ENOENT. */
int mount_probe_status(const char *mountpoint, uint32_t timeout_ms, struct mount_probe *out);

/* Appends the value of a line as a C string. Returns false if there is no such line. */
bool mount_probe_get(const struct mount_probe *probe, const char *name, struct buffer *out);

/* True if the line exists, and has this value. NULL stands for any value. */
bool mount_probe_has(const struct mount_probe *probe, const char *name, const char *value);

/* Tries whether this process can open the mount's relay. */
int mount_probe_relay(const char *mountpoint, uint32_t timeout_ms);

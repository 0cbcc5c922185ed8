/* SPDX-License-Identifier: Apache-2.0
 *
 * Reaches files below a directory, so that no symlink and no other mount can lead elsewhere. For injection workers.
 */
#pragma once

#include <time.h>

/* Like openat(2) with O_CLOEXEC, for a relative path. Fails with EXDEV if the path leaves the mount of `dir`, and with
 * ELOOP or ENOTDIR if it needs a symlink to be followed. */
int beneath_open(int dir, const char *path, int flags);

/* Like futimens(2), for a descriptor that was opened with O_PATH. */
int beneath_set_times(int fd, const struct timespec times[2]);

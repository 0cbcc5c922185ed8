/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the serving process of a mount, from the first connection to the last publish.
 */
#pragma once

#include "fs/mount/base/mount_options.h"

/* Reports the result of the start, once. An empty text means that the mount is being served; otherwise the text is one
 * sentence that says why there is no mount. */
typedef void life_started_fn(const char *text);

/* Connects, mounts, and serves requests until the filesystem is unmounted or a signal arrives. The mount point in
 * `options` must be absolute. `replay_fd` is the result of replayer_start, or -1. Returns the exit code. */
int life_run(struct mount_options *options, int replay_fd, life_started_fn *started);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Ends the jobs that still hold locks when their host shuts down. systemd leaves some processes running until the very
 * end, such as the jobs of cron. Another host would get their locks before that, because the mount stops earlier.
 */
#pragma once

#include "common/base/buffer.h"
#include "fs/mount/base/mount.h"

/* Starts zeroed. */
struct shutdown {
    struct buffer jobs; /* pid_t: the process groups that may still run */
    uint64_t until_ms;
};

/* Call after the unmount, when no further lock can be taken. Sends SIGTERM to the jobs if the host is shutting down. */
void shutdown_begin(struct shutdown *shutdown, struct mount *mount);

/* True while the session must stay open for those jobs. Repeat the call until it returns false, which frees the list. */
bool shutdown_waits(struct shutdown *shutdown, uint64_t now_ms);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica process: opens the data folder, log, store and sockets, runs the event loop, and shuts down cleanly.
 * Main thread only.
 */
#pragma once

#include "server/host/config.h"

/* Runs until SIGTERM or SIGINT; a leader first transfers leadership. A fatal error exits the process with status 1.
 * If the start fails, `error` gets one sentence and the process must exit. `path` is the configuration file, reread on
 * SIGHUP; NULL: none. */
enum err daemon_run(const char *path, struct config *config, struct buffer *error);

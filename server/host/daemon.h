/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica process: opens the data directory, log, store and sockets, runs the event loop, and shuts down cleanly.
 * Main thread only.
 */
#pragma once

#include "server/host/config.h"

/* Runs the replica until SIGTERM or SIGINT. A leader transfers leadership before it stops. A fatal error exits the
 * process with status 1. If the start fails, `error` gets one sentence and the process must exit. `path` is the
 * configuration file, which is reread on SIGHUP. It is NULL if there is no such file. */
enum err daemon_run(const char *path, struct config *config, struct buffer *error);

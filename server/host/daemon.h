/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica process: opens the data folder, log, store and sockets, runs the event loop, and shuts down cleanly.
 * Main thread only.
 */
#pragma once

#include "server/host/config.h"

/* Runs until SIGTERM or SIGINT (returns 0; a leader first transfers leadership) or until a fatal error (returns 1).
 * Startup errors are one line "quorumd: ..." on stderr. `path` is the configuration file, reread on SIGHUP; NULL:
 * none. */
int daemon_run(const char *path, struct config *config);

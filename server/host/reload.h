/* SPDX-License-Identifier: Apache-2.0
 *
 * Rereads the configuration on SIGHUP while the replica runs.
 */
#pragma once

#include "server/host/config.h"

/* Updates the settings in `config` that can change at run time: the log level, the peer keys and the certificate
 * files. Logs the other changed keys. False: the file is invalid, the reason is logged, and nothing has changed. */
bool reload_config(const char *path, struct config *config);

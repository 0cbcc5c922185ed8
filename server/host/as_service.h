/* SPDX-License-Identifier: Apache-2.0
 *
 * A configuration can work for root but fail for the systemd service. This part of `quorumd --check` detects that case.
 * Main thread only, before any other thread starts.
 */
#pragma once

#include "server/host/config.h"

/* Checks that the service could use this configuration. The check runs only if the caller is root and the configuration
 * file is in SERVICE_DIR. The check might switch the process to the service's user. Fails with ERR_PERM if that
 * switch is impossible. Fails with ERR_ACCESS if the service would have a problem; `error` then gets the problem and
 * its remedy. */
enum err as_service_check(const struct config *config, const char *config_path,
                          struct buffer *error);

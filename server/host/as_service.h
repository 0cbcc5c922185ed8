/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of `quorumd --check` that finds out whether a configuration that works for root also works for the systemd
 * service. Main thread only, before any other thread starts.
 */
#pragma once

#include "server/host/config.h"

/* Checks that the service could use this configuration. Does nothing unless the caller is root and the configuration
 * file is in SERVICE_FOLDER. The check may switch the process to the service's user, and fails with ERR_PERM if that is
 * impossible. If it finds a problem, it fails with ERR_ACCESS and puts the problem and its remedy into `error`. */
enum err as_service_check(const struct config *config, const char *config_path,
                          struct buffer *error);

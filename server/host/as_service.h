/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of `quorumd --check` that finds problems which affect the systemd service but not root. Main thread only,
 * before any other thread starts.
 */
#pragma once

#include "server/host/config.h"

/* Does nothing unless root is checking a configuration file in the service's folder. May switch the process to the
 * service's user. Fails with ERR_ACCESS, and puts the problem and its remedy into `error`. Fails with ERR_PERM if the
 * process cannot become that user. */
enum err as_service_check(const struct config *config, const char *config_path,
                          struct buffer *error);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Describes the process and its machine for ZooKeeper's four-letter words. This module queries the kernel and scans two
 * directories, which takes less than a millisecond with a few hundred files. Event loop thread only.
 */
#pragma once

#include "server/host/config.h"
#include "server/replica.h"

/* Looks up the user's name. Call once before the loop runs, because the name service may take seconds. */
void host_find_user(void);

/* Fills in `out`. Fields that cannot be determined stay unchanged. */
void host_describe(const struct config *config, struct replica_host *out);

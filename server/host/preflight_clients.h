/* SPDX-License-Identifier: Apache-2.0
 *
 * The part of `quorumd --check` that asks the running replica for its ZooKeeper clients. Main thread only.
 */
#pragma once

#include "server/host/config.h"

/* Warns on stderr if a restart with this configuration would refuse a connected client, or if the replica does not tell.
 * Blocks for a few seconds at most. */
void preflight_clients(const struct config *config);

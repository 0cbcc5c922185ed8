/* SPDX-License-Identifier: Apache-2.0
 *
 * `quorumd --check`: finds the errors that would stop a start, without starting. Main thread only.
 */
#pragma once

#include <stdbool.h>

#include "server/host/config.h"

/* Checks the addresses and the data folder, without changing anything. The folder must be writable, have the right
 * identity, and hold a log and a tree that are intact and match. Sets *out_is_running if a replica is running on the
 * folder. In that case the log and the tree are not checked, and the ports and the lock that the replica holds are not
 * errors, because a restart stops it first. The errors and messages are the same as at a start. Before the ensemble has
 * formed, a member whose name does not resolve is an error too. */
enum err preflight(const struct config *config, bool *out_is_running, struct buffer *error);

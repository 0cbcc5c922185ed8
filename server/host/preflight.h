/* SPDX-License-Identifier: Apache-2.0
 *
 * `quorumd --check`: finds the errors that would stop a start, without starting. Main thread only.
 */
#pragma once

#include <stdbool.h>

#include "server/host/config.h"

/* Checks the data folder (write access, identity, and that log and tree are intact and match) and the addresses.
 * Changes nothing. *out_is_running: a replica runs on the folder; the resources it holds are then no error, because
 * a restart stops it first. The errors and messages are those of a start. Before the ensemble has formed, a member
 * whose name does not resolve is an error too. */
enum err preflight(const struct config *config, bool *out_is_running, struct buffer *error);

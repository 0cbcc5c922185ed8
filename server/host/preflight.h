/* SPDX-License-Identifier: Apache-2.0
 *
 * `quorumd --check`: finds the errors that would stop a start, without starting. Main thread only.
 */
#pragma once

#include <stdbool.h>

#include "server/host/config.h"

/* Checks the addresses and the data folder, without changing anything. The folder must be writable and have the right
 * identity. Its log and tree must be intact and must match. Sets *out_is_running if a replica is running on the folder.
 * In that case the log and the tree are not checked. The ports and the lock of that replica cause no error, because a
 * restart would release them. The errors and messages are the same as at a start. Before the ensemble has formed, an
 * unresolvable member name is an error too. */
enum err preflight(const struct config *config, bool *out_is_running, struct buffer *error);

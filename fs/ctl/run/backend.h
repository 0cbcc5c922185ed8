/* SPDX-License-Identifier: Apache-2.0
 *
 * For `run --backend`, which the unit quorumfs-register@ uses. Does no I/O.
 */
#pragma once

#include <stdbool.h>

#include "common/base/buffer.h"

/* systemd reads the line `HEALTH=grep 'a\|b' f` as `grep 'a|b' f`, which is another command. Given that `command`, this finds its
 * line in the C string `settings`, and returns the command with its backslashes. A command that comes from elsewhere, such
 * as a drop-in of the unit, stays as it is. The caller frees the result. */
char *backend_restore_health(const char *settings, const char *command);

/* True if quorumfs-backends(1) takes this C string as IP:PORT. */
bool backend_is_address(const char *text);

/* SPDX-License-Identifier: Apache-2.0
 *
 * For `run --backend`, which the unit quorumfs-register@ uses. Does no I/O.
 */
#pragma once

#include <stdbool.h>

#include "common/base/buffer.h"

/* systemd reads the line `HEALTH=grep 'a\|b' f` as `grep 'a|b' f`, which is another command. Given that `command`, this finds its
 * line in the C string `settings`, and appends the command with its backslashes to `out`. A command that comes from elsewhere, such
 * as a drop-in of the unit, is appended as it is. Fails with ERR_MEMORY. */
enum err backend_restore_health(const char *settings, const char *command, struct buffer *out);

/* True if quorumfs-backends(1) takes this C string as IP:PORT. */
bool backend_is_address(const char *text);

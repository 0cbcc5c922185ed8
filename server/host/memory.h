/* SPDX-License-Identifier: Apache-2.0
 *
 * The memory that this process may use: the machine's, or less in a container or a systemd unit with a limit.
 */
#pragma once

#include <stdint.h>

/* Returns the limit in bytes. `root` is the folder that contains proc and sys; "" except in tests. */
uint64_t memory_limit(const char *root);

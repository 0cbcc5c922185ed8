/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out how much memory this process is allowed to use. That is the machine's memory, unless a container or a
 * systemd unit sets a lower limit. Also returns unused memory to the kernel.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Returns the limit in bytes. `root` is the directory that contains proc and sys. It is "" except in tests. */
uint64_t memory_limit(const char *root);

/* Returns heap to the kernel that was free at this call and at the one before. Call about once a second. *free_bytes
 * keeps the state between calls, and begins as 0. Does nothing if the program runs without tcmalloc. */
void memory_give_back(size_t *free_bytes);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Recognizes the names that editors and people give to the copy of a file: .env~, .env.save, .env.bak and the like. Does no I/O.
 */
#pragma once

#include <stdbool.h>

/* True if `path` is named like a backup of a file in its directory, for whose path `is_wanted` returns true. That file need not
 * exist. A backup of a backup counts too. The paths begin with a slash. */
bool backup_name_is_of(const char *path, bool (*is_wanted)(const void *arg, const char *original),
                       const void *arg);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The mount point that a preview needs if the place of an installation does not exist yet.
 */
#pragma once

#include <stdbool.h>

/* Creates the place and its missing ancestors. On failure, returns false and sets errno. */
bool placeholder_make(const char *place, bool is_dir);

/* Removes what placeholder_make has created, also in a process that has crashed. What somebody has filled meanwhile
 * becomes an ordinary file or directory. Preserves errno. */
void placeholder_remove(const char *place);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The state directory of an agent that installs files, but names no `state`. It must last, because it has the only copy of
 * each file of the host that the agent has replaced.
 */
#pragma once

#include <limits.h>
#include <stdbool.h>

/* If `file` is the watch file of a unit quorumfs-watch@NAME, sets `out` to the state of that unit, and returns true. */
bool default_state_of_unit(const char *file, char out[static PATH_MAX]);

/* Sets `out` to a directory of this user for the agent that installs `path` at `place`. Creates nothing. Returns false if the
 * user has no home directory. */
bool default_state_of_user(const char *path, const char *place, char out[static PATH_MAX]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of quorumctl.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* All commands, in the order of the help. */
extern const struct command *const ctl_commands[];
extern const size_t ctl_command_count;

/* Returns the command with this name, or NULL. */
const struct command *commands_find(const char *name);

/* Returns the title of a group of commands if `command` is the first one of that group, or NULL. */
const char *commands_group_begun_by(const struct command *command);

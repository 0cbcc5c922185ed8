/* SPDX-License-Identifier: Apache-2.0
 *
 * The commands of quorumctl.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* All commands, in the order of the help. */
extern const struct command *const ctl_commands[];
extern const size_t ctl_command_count;

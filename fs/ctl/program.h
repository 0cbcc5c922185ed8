/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts the program of a keeper.
 */
#pragma once

#include "fs/ctl/launcher.h"

/* Starts the program as leader of a new process group, with the terminal if the launcher has it and with the launcher's
 * original signal settings. The program is killed when this process ends. Returns after the exec: CTL_OK with the pid
 * in *out, else the exit code for the failure, which was reported on stderr. */
enum ctl_exit program_start(const struct ctl *ctl, const struct launcher *launcher,
                            char *const *arguments, pid_t *out);

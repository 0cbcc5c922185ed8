/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts the program of a keeper.
 */
#ifndef QUORUMFS_CTL_PROGRAM_H
#define QUORUMFS_CTL_PROGRAM_H

#include "fs/ctl/front.h"

/* Starts the program as leader of a new process group, with the terminal if the front has it and with the front's
 * original signal settings. The program is killed when this process ends. Returns after the exec: CTL_OK with the pid
 * in *out, else the exit code for the failure, which was reported on stderr. */
enum ctl_exit program_start(const struct ctl *ctl, const struct front *front,
                            char *const *arguments, pid_t *out);

#endif

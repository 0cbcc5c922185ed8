/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl restore --at: brings back a file or directory from its history, in one transaction.
 */
#ifndef QUORUMFS_CTL_RESTORE_PAST_H
#define QUORUMFS_CTL_RESTORE_PAST_H

#include "fs/ctl/ctl.h"

/* Runs the command with the arguments PATH [TO]. Reads the options --at, -n (dry run) and -r (replace). */
enum ctl_exit restore_past(struct ctl *ctl, int argc, char **argv);

#endif

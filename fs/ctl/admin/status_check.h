/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl status --check: a monitoring plugin. It prints one line, and its exit status is the verdict.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

/* Connects with these options, which must keep ctl->last_health. Returns a plugin's exit status, from 0 to 3. */
enum ctl_exit status_check(struct ctl *ctl, const struct client_options *options);

/* True if the command line asks for the plugin, even if it is wrong. */
bool status_check_is_meant(int argc, char *const *argv);

/* Ends a check that cannot begin, after the reason was printed. Returns the exit status for "unknown". */
enum ctl_exit status_check_refuse(void);

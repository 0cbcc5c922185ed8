/* SPDX-License-Identifier: Apache-2.0
 *
 * The help of quorumctl, and its advice for mistyped words.
 */
#pragma once

#include <getopt.h>

#include "fs/ctl/core/ctl.h"

/* Prints the help of a command, or the list of commands if `command` is NULL. */
void help_print(const struct command *command);

/* These two call ctl_usage and suggest the most similar known word. A zeroed element ends `options`. */
enum ctl_exit help_unknown_command(const struct ctl *ctl, const char *word);
enum ctl_exit help_unknown_option(const struct ctl *ctl, const char *word,
                                  const struct option *options);

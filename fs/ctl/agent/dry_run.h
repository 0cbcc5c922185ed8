/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl watch --dry-run: prints what the agent would do to the host's files.
 */
#pragma once

#include "fs/ctl/agent/watch/watch_options.h"

/* Needs a connection, and ctl->path. */
enum ctl_exit dry_run(struct ctl *ctl, const struct watch_options *options);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs the state machine of agent.h on a real host.
 */
#pragma once

#include "fs/ctl/agent/watch/watch.h"

/* Starts the streams, and applies their changes until the watch is over, or one change with --once. */
enum ctl_exit driver_run(struct watching *watching, const struct watch_options *options);

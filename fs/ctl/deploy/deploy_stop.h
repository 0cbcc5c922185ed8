/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the user where a deploy with batches has left the hosts, and how to go on.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* After the machine has ended: true if it has left a pin that holds the hosts. */
bool deploy_has_stopped(const struct deploy *deploy);

/* Prints the versions of the hosts, or adds them to the JSON. Then prints the commands to go on and to go back. */
void deploy_print_stop(const struct deploy *deploy);

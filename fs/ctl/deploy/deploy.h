/* SPDX-License-Identifier: Apache-2.0
 *
 * The driver of `quorumctl deploy`.
 *
 * Each module of the driver includes only those in the rows below its own:
 *
 *     deploy_command                  the options and the help
 *     deploy                          connects, and carries out the machine's actions
 *     deploy_lock, deploy_write       take the lock; send the change and the rollbacks
 *     deploy_print, deploy_earlier    tell the user; find the entries of a dead deploy
 *     deploy_hosts, deploy_changes    name hosts; read from the history what has changed
 *     deploy_checks, deploy_templates, deploy_diff    examine a version before it is sent
 *     deploy_context                  struct deploy
 *
 * Below the driver, machine.h, policy.h, fleet.h and share.h make the decisions, in that order. They do no I/O.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Connects and deploys, and prints the progress and the errors. Call deploy_done in any case. */
enum deploy_result deploy_run(struct deploy *deploy);

/* Frees all that the struct owns, including `json`. */
void deploy_done(struct deploy *deploy);

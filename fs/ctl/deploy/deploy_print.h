/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the user how a deploy goes. With --json, the functions collect the results in deploy->json, and deploy_print_end
 * prints them.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* For machine.tell. `arg` is the deploy. */
void deploy_print_news(void *arg, enum machine_news news);

/* Shows the stages of policy_plan. */
void deploy_print_plan(const struct deploy *deploy);

/* Shows the differences. `arg` is the deploy, and `zxid` the transaction or 0. */
void deploy_print_changes(void *arg, const struct plan *plan, uint64_t zxid);

/* Prints the reason of a failure, or the JSON object. Returns the exit code. */
enum ctl_exit deploy_print_end(const struct deploy *deploy, enum deploy_result result);

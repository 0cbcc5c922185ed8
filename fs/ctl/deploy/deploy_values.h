/* SPDX-License-Identifier: Apache-2.0
 *
 * Works out what each known host gets from a plan, before the tree changes. The fleet must come from a table with the
 * names of the hosts' own values.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Warns of the hosts that cannot render the new version, and sets fleet.lines if the deploy has stages. */
void deploy_forecast_values(struct deploy *deploy, const struct plan *plan);

/* For a dry run: counts the hosts whose files change. */
void deploy_print_changed_hosts(const struct deploy *deploy, const struct plan *plan);

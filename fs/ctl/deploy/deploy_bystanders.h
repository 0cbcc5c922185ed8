/* SPDX-License-Identifier: Apache-2.0
 *
 * Names the bystanders that lack a deployed version (docs/using/security.md, "Deploys and reports"). Any user can start
 * one, so they change neither the result nor the time for which the deploy holds its lock.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Call this after a deploy that has kept its change. Waits a few seconds for bystanders that have not answered yet. */
void deploy_print_bystanders(const struct deploy *deploy);

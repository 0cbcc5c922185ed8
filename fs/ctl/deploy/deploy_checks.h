/* SPDX-License-Identifier: Apache-2.0
 *
 * The checks of the history and of the new content, before a deploy changes the tree.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Checks that the path has a history that outlasts the bakes, and finds options->moment for --at. Returns false after it
 * has printed an error. */
bool deploy_check_history(struct deploy *deploy);

/* Refuses to remove all files, and warns of a directory that is too large for an agent. `arg` is the deploy, whose fleet
 * must have been surveyed. */
plan_guard deploy_check_content;

/* The last look before the transaction: checks -w, the secrets and the templates, and works out the values of each host. A dry run also
 * plans its stages. `arg` is the deploy. */
plan_review deploy_check_plan;

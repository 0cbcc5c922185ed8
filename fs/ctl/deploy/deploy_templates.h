/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds mistakes in templates before a host does.
 *
 * A template, .qvalues or .qsecrets that is deployed alone is checked together with the stored files of its directory.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Warns of the mistakes in the planned version that fail it on every host that renders it, of sections that match no
 * host of the table, and of headings and placeholders that would be installed as text. */
void deploy_warn_of_templates(const struct plan *plan, const struct rollout_table *table);

/* Prints an error and returns false if a local source has a mistake with which hosts would install the wrong text, and report
 * success, or a .qvalues that is too large. An earlier version passes. */
bool deploy_check_templates(const struct deploy *deploy, const struct plan *plan);

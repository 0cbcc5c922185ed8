/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds mistakes in templates before a host does.
 */
#pragma once

#include "fs/ctl/core/rollout_table.h"
#include "fs/ctl/plan/plan.h"

/* Warns of the mistakes in the planned version that fail it on every host that renders it, of sections that match no
 * host of the table, and of tags and placeholders that would be installed as text. */
void deploy_warn_of_templates(const struct plan *plan, const struct rollout_table *table);

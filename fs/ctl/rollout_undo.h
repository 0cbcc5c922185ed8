/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl rollout wait --undo: reverts refused changes.
 */
#pragma once

#include "fs/ctl/rollout_table.h"

/* Restores each refused path of the table, unless it has changed after `begin_zxid`. Prints the outcome for each path,
 * or adds the list "undo" to `json` if that is not NULL. Needs a session. */
void rollout_undo(struct ctl *ctl, const struct rollout_table *table, uint64_t begin_zxid,
                  json_t *json);

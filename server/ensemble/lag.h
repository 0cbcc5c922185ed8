/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects that this replica stays behind the others, whatever the cause: a hanging or full disk, or a slow link
 * (docs/internals/consensus.md, "Slow disks and links"). Event loop thread only.
 */
#pragma once

#include "server/base/state.h"

void lag_iteration(struct replica *replica);
/* True if this replica has not applied an entry that another replica had applied some seconds ago. Clients are then
 * better off elsewhere. */
bool lag_is_behind(const struct replica *replica);
/* True if this replica is behind, and has applied nothing at all for some seconds. */
bool lag_is_stuck(const struct replica *replica);

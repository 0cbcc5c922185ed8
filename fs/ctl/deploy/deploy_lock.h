/* SPDX-License-Identifier: Apache-2.0
 *
 * Takes the deploy lock of a path. The lock is a pin that belongs to the deploy's session (RolloutOp).
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Waits for earlier deploys, or aborts one, and pins the path. deploy->table must be recent. Returns DEPLOY_DONE and sets
 * *out_lock_zxid to the entry that has given the lock. Prints the reason of any other result but DEPLOY_INTERRUPTED. */
enum deploy_result deploy_lock(struct deploy *deploy, uint64_t *out_lock_zxid);

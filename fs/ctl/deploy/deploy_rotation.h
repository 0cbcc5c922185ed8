/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a deploy from bringing old passwords back after a rotation that has stopped halfway (docs/reference/deploys.md, "If a
 * deploy dies").
 *
 * A deploy first rolls an unfinished one back, with its secrets. Without secrets of its own, it would then give the pinned
 * ones to the hosts that have the new ones already.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Call this if an unfinished deploy has left a pin at `pin_zxid`. Fails if its rollback concerns secrets that this deploy does
 * not replace. It then prints an error, and sets deploy->lacks_secrets. It prints no other error. */
enum err deploy_check_rotation(struct deploy *deploy, uint64_t pin_zxid, bool has_batches);

/* The same before the deploy takes the lock, for the pin in deploy->table if its deploy is known to have ended. */
enum err deploy_check_left_rotation(struct deploy *deploy);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells a dry run what a pin means for the real deploy.
 *
 * The tree still has the change of a killed deploy, but the hosts run the pinned version. The real deploy first returns to
 * that version, so a dry run must compare with it.
 */
#pragma once

#include "fs/ctl/deploy/deploy_context.h"

/* Sets deploy->compared_zxid if a deploy of this path has not finished. Warns of each change that the comparison then
 * misses, and of a pin at which the real deploy would fail. Prints no error. */
enum err deploy_review_pin(struct deploy *deploy);

/* True if the last poll has a pin at, above or below the path. */
bool deploy_has_pin(const struct deploy *deploy);

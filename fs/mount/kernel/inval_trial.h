/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds out whether the kernel's invalidation of a name is thorough. A thorough one first takes the directory's lock, so it
 * waits for running lookups, and it also reaches a missing name. Linux 6.19 to 7.1.3 do neither: they give ENOENT at once
 * unless the name leads to a node. One change has caused both faults, so a trial of the missing name tells of both.
 */
#pragma once

#include <stdbool.h>

/* Tries it on a filesystem of its own, which has no mount point. Forks, and blocks for some milliseconds. Also returns false
 * if the trial cannot be done, as without the right to mount. */
bool inval_trial_is_thorough(void);

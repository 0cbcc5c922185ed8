/* SPDX-License-Identifier: Apache-2.0
 *
 * States the invariants of publishing as code. With QUORUMFS_CHECKS in its environment, as in the tests, the mount checks
 * them after each request, and aborts if one is broken.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* Returns the text of the first invariant that is broken, or NULL. Call only between requests and callbacks. */
const char *publish_broken_invariant(const struct mount *mount);

/* Aborts if the checks are on, and an invariant is broken. */
void publish_check(const struct mount *mount);

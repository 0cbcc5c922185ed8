/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how the change of a task goes on in the next session (client_keep_call).
 *
 * These changes end with their session instead, and give EIO: one that may have been applied, if the replicas no longer
 * keep the session's answers; a transaction of `.quorumfs/ctl` that creates an ephemeral node; and all that wait while
 * the ensemble is restored from an older copy.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* True for an unlock, and for the cancellation of a lock request, which has no type either. */
bool keep_gives_up_lock(const Wire__Op *op);

/* The end of a session undoes its locks and ephemeral nodes, so their old answers would be wrong in the next one. */
enum keep keep_of(const Wire__Op *op);

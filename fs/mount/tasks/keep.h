/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how the change of a task goes on in the next session (client_keep_call).
 */
#pragma once

#include "fs/mount/base/mount.h"

/* True for an unlock, and for the cancellation of a lock request, which has no type either. */
bool keep_gives_up_lock(const Wire__Op *op);

/* The end of a session undoes its locks and ephemeral nodes, so their old answers would be wrong in the next one. */
enum keep keep_of(const Wire__Op *op);

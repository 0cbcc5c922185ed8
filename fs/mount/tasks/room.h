/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes write(2) fail if its publish is bound to fail, because a shell ignores the error of close(2).
 *
 * The answer that an open(2) waits for says how much room the replicas' disks have, so `echo > f` needs no further
 * request. But in `compute > f`, that answer is old when the program prints, and the first write asks again. Later writes
 * rely on the room that the first one has found: a busy log can outlast an outage or a full disk (publish/fate.h).
 *
 * The first write gives ENOSPC even if the file would not grow. Replicas measure their disks once a second, so a write
 * can pass for that long after other programs have filled them.
 */
#pragma once

#include "fs/mount/tasks/task.h"

/* Notes the room in the answer to a barrier or a create. */
void room_take(struct mount *mount, const Wire__Answer *answer);

/* True if a write that ends at the offset `end` must first pass a barrier, and call room_take. */
bool room_is_in_doubt(const struct mount *mount, const struct handle *handle, uint64_t end);

/* Returns false if the disks have no room for such a write. Nothing is reserved. */
bool room_admit(const struct mount *mount, struct handle *handle, uint64_t end);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches a cached file again after another host has replaced or changed it, if the event did not carry the new data.
 * Otherwise an outage would make exactly those files unreadable that were edited last. A mirror does not need this.
 */
#pragma once

#include "fs/mount/base/timer.h"
#include "fs/mount/nodes/inode.h"

/* Call for each event, before it is applied. */
void refill_note_event(struct mount *mount, const Wire__Event *event);

/* Call when this host has changed a name, for which it gets no event. Releases the file that had the name. */
void refill_forget(struct mount *mount, uint64_t dir, const char *name, size_t len);

/* Call after all calls to the replica have ended. */
void refills_end(struct mount *mount);

/* mount->refills. */
struct refills {
    struct refill *table; /* by directory and name, the oldest first */
    struct timer timer;
};

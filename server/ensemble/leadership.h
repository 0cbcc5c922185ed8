/* SPDX-License-Identifier: Apache-2.0
 *
 * Moves the leadership to a better replica: away from a slow disk, and towards a higher priority
 * (docs/internals/consensus.md, "Slow disks and links"). Event loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* Records how long a write to the log has taken, or has been running. */
void leadership_note_sync(struct replica *replica, uint64_t sync_us);
/* True if a write to this replica's log was slow within the last minute. */
bool leadership_disk_is_slow(const struct replica *replica);
/* Records that the leader has asked this replica to lead `term`. */
void leadership_note_chosen(struct replica *replica, uint64_t term);
void leadership_iteration(struct replica *replica);

/* Prepares a planned stop: a leader hands over. leadership_may_stop tells when to stop. */
void leadership_leave(struct replica *replica);
bool leadership_may_stop(const struct replica *replica);

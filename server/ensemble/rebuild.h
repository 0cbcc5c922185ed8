/* SPDX-License-Identifier: Apache-2.0
 *
 * Brings the store back after a full disk (docs/internals/replica.md, "After a full disk") or damage
 * (docs/internals/consensus.md, "Corruption"). Loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* True if this replica, or the peer `id`, has met damage in its store. */
bool rebuild_is_damaged(const struct replica *replica, uint64_t id);

/* True if this replica is damaged, and should send its clients away until it is repaired. */
bool rebuild_stands_aside(const struct replica *replica);

/* Has the store reopened, or asks a peer for a snapshot, if that is due. Also runs while there is no store. */
void rebuild_iteration(struct replica *replica);

/* Decides about the offer of a snapshot of entry `index`, whose files have this size. Returns true if it can be
 * received. If it fits only in place of the store, has the store dropped first. */
bool rebuild_take_offer(struct replica *replica, uint64_t index, uint64_t bytes);

/* True if peer `id` reports less free space than a snapshot of this replica's store needs. */
bool rebuild_peer_lacks_room(const struct replica *replica, uint64_t id);

/* Call when a snapshot has been received. */
void rebuild_received(struct replica *replica);

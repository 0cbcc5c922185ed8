/* SPDX-License-Identifier: Apache-2.0
 *
 * Brings the store back after a full disk (docs/internals/consensus.md, "After a full disk"). Loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* Has the store reopened, or asks a peer for a snapshot, if that is due. Also runs while there is no store. */
void rebuild_turn(struct replica *replica);

/* Decides about the offer of a snapshot of entry `index`, whose files have this size. Returns true if it can be
 * received. If it fits only in place of the store, has the store dropped first. */
bool rebuild_take_offer(struct replica *replica, uint64_t index, uint64_t bytes);

/* True if peer `id` reports less free space than a snapshot of this replica's store needs. */
bool rebuild_peer_lacks_room(const struct replica *replica, uint64_t id);

/* Call when a snapshot has been received. */
void rebuild_received(struct replica *replica);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The members of the ensemble, and the peers derived from them.
 */
#pragma once

#include "server/ensemble/peer.h"

/* The current members: those of the core, or the founders before the core runs. */
const struct raft_members *members_now(const struct replica *replica);
/* The newest members known to be committed. *out_index is the index of their entry; it shows which of two replicas
 * has newer members. */
const struct raft_members *members_committed(const struct replica *replica, uint64_t *out_index);
/* True if the members list this peer's id and incarnation, so that its answers count. */
bool members_is_member(const struct replica *replica, const struct peer *peer);
/* True if this replica was permanently removed from the ensemble and no longer serves. */
bool members_has_left(const struct replica *replica);

/* Adds a guest: a replica that is not a member as far as we know, but knows newer members. We dial it so that we
 * can answer it, until we know those members too. NULL: it is a stranger, or there is no room. */
struct peer *members_invite(struct replica *replica, const struct replica_hello *hello);
/* Checks whether a peer's hello shows that this replica was removed. */
void members_take_hello(struct replica *replica, const struct replica_hello *hello);

/* Rebuilds the peers from the members of entry `index`, and tells the environment which replicas to dial. */
void members_follow(struct replica *replica, uint64_t index);
/* Follows changes of the core's members, and detects the removal of this replica. */
void members_turn(struct replica *replica);

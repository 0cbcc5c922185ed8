/* SPDX-License-Identifier: Apache-2.0
 *
 * Forwards the commands of clients to the leader. Event loop thread only.
 */
#ifndef QUORUMFS_SERVER_CLIENTS_FORWARD_H
#define QUORUMFS_SERVER_CLIENTS_FORWARD_H

#include "server/ensemble/peer.h"

struct forward;

struct forward *forward_new(uint64_t seed); /* NULL: no memory */
void forward_free(struct forward *forward);

/* Notes that there is a new proposal, so that it is offered in this turn. */
void forward_soon(const struct replica *replica);
bool forward_any_new(const struct replica *replica);
/* Offers all proposals again, because earlier offers to a leader may be lost. */
void forward_anew(const struct replica *replica);
/* Offers the pending proposals to the leader. Returns the time at which to call it again; UINT64_MAX: no deadline. */
uint64_t forward_turn(struct replica *replica);
/* Handles the leader's refusal of one offer and all later ones. */
void forward_take_refused(const struct replica *replica, uint64_t from,
                          const Wire__ForwardRefused *refused);

/* Proposes the commands that a follower forwarded. Once one is refused, all later ones are refused too, including
 * those in flight, until the follower offers that command again. ERR_MALFORMED. */
enum err forward_take(const struct replica *replica, struct peer *peer,
                      const Wire__Forward *forward);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Has all replicas verify their stores at one entry, and compares the results (docs/internals/consensus.md, "Scrubs").
 * Loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* Asks the leader for a scrub at an entry after `index`, unless there has been one. */
void scrubs_ask(struct replica *replica, uint64_t index);

/* Call after each applied entry, before the next one changes a row. */
void scrubs_applied(struct replica *replica);
void scrubs_iteration(struct replica *replica);

/* Returns the newest scrub of this replica, or the newest that a peer has reported. */
struct scrub scrubs_of(const struct replica *replica, uint64_t id);

/* True if the member's hash differs from that of another, and is not the hash of most members. */
bool scrubs_differ(const struct replica *replica, uint64_t id);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends native clients the events of an applied entry: each change in order, then the granted locks.
 */
#pragma once

#include <stdint.h>

struct replica;
struct tree_change;
struct tree_result;

/* Returns the "maker": the session that needs no events for this entry, because its own kernel made the changes and
 * the answer confirms them. 0: none. */
uint64_t native_maker(struct replica *replica, const struct tree_result *result);
/* Sends the change to all clients that hold a promise on it, except the maker. */
void native_event(struct replica *replica, const struct tree_change *change, uint64_t maker);
/* Notifies the clients that were granted a lock for which they waited. */
void native_grants(struct replica *replica, const struct tree_result *result);

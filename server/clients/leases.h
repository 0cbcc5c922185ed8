/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the sessions of all replicas alive, and expires them. Event loop thread only.
 */
#pragma once

#include "server/base/state.h"

struct leases;

struct leases *leases_new(void); /* NULL: no memory */
void leases_free(struct leases *leases);

/* Leader: the replica `from` has heard from these sessions. Starts a quorum round that confirms the touch. */
void leases_take_touch(const struct replica *replica, uint64_t from, const Wire__Touch *touch);
/* Handles the end of the quorum round `number`. */
void leases_confirmed(struct replica *replica, uint64_t number, enum err err);
/* The leader has confirmed sessions of this replica. Notifies their clients. */
void leases_take_touched(struct replica *replica, const Wire__Touched *touched);
/* Updates the session table after an entry was applied. */
void leases_follow(struct replica *replica, const struct tree_result *result);
/* Copies the current state of a session from the tree to the session table. ERR_MEMORY ends the process. */
enum err leases_take_session(struct replica *replica, const struct tree_session *from);
/* Returns the time at which to call it again. */
uint64_t leases_turn(struct replica *replica);

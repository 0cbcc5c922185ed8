/* SPDX-License-Identifier: Apache-2.0
 *
 * Founds an ensemble, and lets an empty replica join one.
 */
#pragma once

#include "server/base/state.h"

/* Handles a Form message, which tells an empty replica which ensemble it belongs to. A repeated Form is ignored. Fails
 * with ERR_MALFORMED, or with ERR_STRANGER if this replica is not a member. */
enum err forming_join(struct replica *replica, const Wire__Form *form);
/* Founds the ensemble if this replica is allowed to. Once the ensemble exists, sends a Form message to each member
 * whose data directory is empty. */
void forming_iteration(struct replica *replica);

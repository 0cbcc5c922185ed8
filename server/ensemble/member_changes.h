/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of the members, which only the leader makes.
 */
#pragma once

#include "server/base/state.h"

/* Executes `change` or `reconfig`. One of the two must be set, and the other must be NULL. Returns ERR_OK if the change
 * has begun or there is nothing to do. Fails with ERR_NO_LEADER if this replica is not the leader. ERR_MEMBERS_BUSY and
 * ERR_NO_QUORUM mean that the request should be retried later. A bad request fails with ERR_INVALID, ERR_MEMBER_USED,
 * ERR_ADDRESS_USED, ERR_MEMBER_NONE, ERR_LAST_VOTER, ERR_NO_PEER_PORT, ERR_MEMBERS_FULL or ERR_BAD_VERSION. A leadership
 * transfer can also fail with ERR_MEMBER_FULL or ERR_MEMBER_AWAY. */
enum err member_changes_execute(const struct replica *replica, Wire__MembersChange *change,
                                const Wire__Reconfig *reconfig);
/* On the leader, makes the next membership change that is due for a joining or wiped member. */
void member_changes_iteration(struct replica *replica);

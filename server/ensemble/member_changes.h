/* SPDX-License-Identifier: Apache-2.0
 *
 * Changes of the members, which only the leader makes.
 */
#pragma once

#include "server/base/state.h"

/* Executes `change` or `reconfig`; the other one is NULL. ERR_OK: the change has begun, or there is nothing to do.
 * ERR_NO_LEADER: this replica does not lead. ERR_MEMBERS_BUSY, ERR_NO_QUORUM: too early; the errors of the request
 * itself are ERR_INVALID, ERR_MEMBER_USED, ERR_ADDRESS_USED, ERR_MEMBER_NONE, ERR_LAST_VOTER, ERR_LIMIT and
 * ERR_BAD_VERSION; a transfer may also fail with ERR_MEMBER_FULL or ERR_MEMBER_AWAY. */
enum err member_changes_execute(const struct replica *replica, Wire__MembersChange *change,
                                const Wire__Reconfig *reconfig);
/* Takes the next step for a member that is becoming a voter. */
void member_changes_turn(struct replica *replica);

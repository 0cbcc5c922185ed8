/* SPDX-License-Identifier: Apache-2.0
 *
 * A leader hands leadership over before it leaves, or when its disk is slow or full.
 */
#pragma once

#include "server/base/state.h"

/* Returns the active voter of `members` with the most log; with `has_space`, only one whose disk is not low. 0:
 * none. */
uint64_t handover_successor(const struct replica *replica, const struct raft_members *members,
                            bool has_space);
/* Returns the successor with disk space, or else a successor without. 0: there is none. */
uint64_t handover_choice(const struct replica *replica, const struct raft_members *members);
/* Hands leadership to the result of handover_choice, if there is one. */
void handover(const struct replica *replica, const struct raft_members *members);

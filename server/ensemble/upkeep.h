/* SPDX-License-Identifier: Apache-2.0
 *
 * Disk upkeep: compacts the log, and hands leadership over if the disk is full (docs/internals/replica.md, "Disk
 * space").
 */
#pragma once

#include "server/base/state.h"

struct peer;

/* Reacts when the log reports a compaction or low disk space. */
void upkeep_log_saved(struct replica *replica, const struct log_saved *saved);
/* True if the peer's report about its disk is recent. */
bool upkeep_has_report(const struct replica *replica, const struct peer *peer);
/* True if the disk of replica `id` is nearly full. For a peer, only a recent report is considered. */
bool upkeep_is_low(const struct replica *replica, uint64_t id);
/* True if the leader currently refuses every write that would grow the tree. That happens when the leader's disk is
 * nearly full and no replica with free space can take over. */
bool upkeep_refuses_growth(const struct replica *replica);
/* Compacts the log when a compaction is due. */
void upkeep_iteration(struct replica *replica);

/* ---- handing leadership over ---- */

/* Chooses among the active voters in `members`. Returns the one that is best fit to lead, or 0 if there is none. If
 * `has_space` is true, skips each voter whose disk is nearly full. */
uint64_t handover_successor(const struct replica *replica, const struct raft_members *members,
                            bool has_space);
/* Returns a successor that has disk space if there is one, or else any successor. Returns 0 if there is no
 * successor. */
uint64_t handover_choice(const struct replica *replica, const struct raft_members *members);
/* Transfers leadership to the replica that handover_choice returns, if there is one. */
void handover(const struct replica *replica, const struct raft_members *members);

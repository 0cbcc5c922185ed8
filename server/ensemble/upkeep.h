/* SPDX-License-Identifier: Apache-2.0
 *
 * Disk upkeep: compacts the log, and hands leadership over if the disk is full or slow (docs/consensus.md, "Disk
 * space").
 */
#pragma once

#include "server/base/state.h"

/* Reacts to the log's report of a compaction, of low disk space or of a slow sync. */
void upkeep_log_saved(struct replica *replica, const struct log_saved *saved);
/* True if the disk of replica `id` is low. For a peer, only a recent report counts. */
bool upkeep_is_low(const struct replica *replica, uint64_t id);
/* True if writes that grow the tree are refused now: the leader's disk is low, and no replica with space can lead. */
bool upkeep_refuses_growth(const struct replica *replica);
/* Compacts the log when that is due. Returns true if the disk is full and committed entries have waited so long that
 * clients must move to another replica. */
bool upkeep_turn(struct replica *replica);

/* ---- handing leadership over ---- */

/* Returns the active voter of `members` that has the longest log. With `has_space`, only voters whose disk is
 * not low count. 0: none. */
uint64_t handover_successor(const struct replica *replica, const struct raft_members *members,
                            bool has_space);
/* Returns the successor with disk space, or else a successor without. 0: there is none. */
uint64_t handover_choice(const struct replica *replica, const struct raft_members *members);
/* Hands leadership to the result of handover_choice, if there is one. */
void handover(const struct replica *replica, const struct raft_members *members);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Disk upkeep: compacts the log and reacts to a full or slow disk (docs/consensus.md, "Disk space").
 */
#pragma once

#include "server/base/state.h"

struct peer;

void upkeep_log_saved(struct replica *replica, const struct log_saved *saved);
/* Starts the snapshots that the core's effects ask for. */
void upkeep_snapshots(const struct replica *replica, const struct raft_effects *effects);
void upkeep_take_space(const struct replica *replica, struct peer *from,
                       const Wire__Report *report);
/* True if the disk of replica `id` is low. For a peer, only a recent report counts. */
bool upkeep_is_low(const struct replica *replica, uint64_t id);
/* True if writes that grow the tree are refused now: the leader's disk is low, and no replica with space can lead. */
bool upkeep_refuses_growth(const struct replica *replica);
/* True if the disk is full and committed entries have waited so long that clients must move to another replica. */
bool upkeep_turn(struct replica *replica);

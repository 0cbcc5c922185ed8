/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica and its disk: how much of the log is kept, and what is done when space is low or the disk
 * is slow (docs/consensus.md, "Disk space").
 */
#ifndef QUORUMFS_SERVER_ENSEMBLE_UPKEEP_H
#define QUORUMFS_SERVER_ENSEMBLE_UPKEEP_H

#include "server/base/state.h"

struct peer;
struct upkeep;

struct upkeep *upkeep_new(void); /* NULL: no memory */
void upkeep_free(struct upkeep *upkeep);

void upkeep_log_saved(const struct replica *replica, const struct log_saved *saved);
/* Peers that need a snapshot, among the effects of the core. */
void upkeep_snapshots(const struct replica *replica, const struct raft_effects *effects);
void upkeep_take_space(const struct replica *replica, struct peer *from,
                       const Wire__Report *report);
/* Whether the disk of this replica, or of a peer that said so a moment ago, is low. */
bool upkeep_is_low(const struct replica *replica, uint64_t id);
/* Whether writes that make the tree grow are refused now: the leader's disk is low, and nobody with
 * space can lead. */
bool upkeep_refuses_growth(const struct replica *replica);
/* True: the disk is full, and entries wait to be applied for so long that clients must go elsewhere. */
bool upkeep_turn(const struct replica *replica);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Detects replicas with another past: their logs contradict ours, because the data directories of a majority were replaced
 * by older copies (docs/internals/consensus.md, "Damaged and old disks"). Event loop thread only.
 */
#pragma once

#include "server/ensemble/members.h"

/* Name the last entry that this replica has applied, and the last entry of its log. The index is 0 if there is none. */
struct entry_name pasts_applied(const struct replica *replica);
struct entry_name pasts_last(const struct replica *replica);

/* Compares the entries that a peer has named with our own, now or as soon as we have them. Sets peer->past. */
void pasts_take_hello(const struct replica *replica, struct peer *peer,
                      const struct replica_hello *hello);
/* The same for a report. Stops this replica for good if the leader contradicts it. */
void pasts_take_report(const struct replica *replica, struct peer *peer,
                       const Wire__Report *report);

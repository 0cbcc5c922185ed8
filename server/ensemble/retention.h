/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the log entries that follow a snapshot, until its receiver has caught up (docs/internals/consensus.md,
 * "Snapshots"). Otherwise a receiver would need one snapshot after another while clients write.
 */
#pragma once

#include "server/base/state.h"

/* Starts to send a snapshot to the peer, and retains the entries that follow it. */
void retention_send_snapshot(const struct replica *replica, uint64_t id);

/* Call when the peer has received the snapshot of entry `index`. `index` is 0 if the transfer has failed. */
void retention_snapshot_ended(struct replica *replica, uint64_t id, uint64_t index);

/* Moves each retention along with its peer, and ends it when it is no longer needed. Call about once a second. */
void retention_check(struct replica *replica);

/* Returns the index of the oldest retained entry, or UINT64_MAX. */
uint64_t retention_log_start(const struct replica *replica);

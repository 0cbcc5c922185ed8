/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the tree from filling the disks (docs/internals/replica.md, "Disk space"). Decides how much clients may still
 * write, when their writes must wait, how much log is kept, and when the store reclaims its garbage. Loop thread only.
 */
#pragma once

#include "server/base/state.h"

/* A node's size in the store, without its data. Most nodes take more, and a reclaim measures the rest. */
#define SPACE_NODE_BYTES 128u

#define SPACE_UNLIMITED UINT64_MAX

/* The uses of the space on this replica's disk, in bytes. */
struct space_parts {
    uint64_t tree;
    uint64_t history;
    uint64_t log;
    uint64_t garbage;
    uint64_t writable; /* space_room, but at most the size of this disk */
    uint64_t needed;   /* free space for the headroom, a compaction, and some growth of the tree */
};

/* Takes the newest measurement, and starts a reclaim if one is due. `removed_bytes` is the data of removed files that
 * the store still keeps for their readers. Returns the time of the next call, or UINT64_MAX. */
uint64_t space_iteration(struct replica *replica, uint64_t removed_bytes);

/* Returns the size that capacities are compared with. It is the same on all replicas, as far as they have applied. */
uint64_t space_tree_bytes(const struct replica *replica);

/* Returns how many bytes clients may still add to the tree, or SPACE_UNLIMITED if the disks are not known. */
uint64_t space_room(const struct replica *replica);

/* Returns how much data of removed files this replica's disk can keep, or SPACE_UNLIMITED if the disk is not known. */
uint64_t space_removed_bytes_max(const struct replica *replica);

/* True if the tree has nearly reached the size that the disk of replica `id` allows. */
bool space_is_nearly_used(const struct replica *replica, uint64_t id);

/* True while writes that take space must wait, because a voter is freeing space on its disk. */
bool space_must_wait(const struct replica *replica);

/* True if this replica needs all the space that it can free now. */
bool space_is_short(const struct replica *replica);

/* True if this replica's disk is full or nearly so, and no more space is being freed. */
bool space_is_exhausted(const struct replica *replica);

/* True while this replica is short, and the others go on without it. It must then neither lead nor take entries. */
bool space_stands_aside(const struct replica *replica);

/* True if the disk has room for all rows that are still in memory. */
bool space_allows_flush(const struct replica *replica);

/* Has the garbage reclaimed soon, because the receiver of a snapshot may have had no room for it. */
void space_snapshot_failed(struct replica *replica);

/* Returns the index of the oldest log entry that the disk has room for. */
uint64_t space_log_start(const struct replica *replica);

struct space_parts space_parts(const struct replica *replica);

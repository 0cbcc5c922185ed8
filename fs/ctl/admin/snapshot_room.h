/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps a snapshot that is saved on its replica's disk from taking the room that the replica needs.
 *
 * That room is the replica's headroom, one compaction, and a growth of the tree by a quarter. The data of a pipe is not
 * checked.
 */
#pragma once

#include "fs/ctl/core/ctl.h"

struct snapshot_room {
    uint64_t disk_bytes;   /* size of the replica's disk; 0 if unknown */
    uint64_t needed_bytes; /* what must stay free there */
    /* If not NULL, the path of the new snapshot. Older nightly snapshots beside it may be removed. */
    const char *rotated;
};

/* Asks the replica for the two sizes. Fails like ctl_ask. */
enum err snapshot_room_read(struct ctl *ctl, struct snapshot_room *room);

/* True if `len` more bytes may be written to `fd`. Removes old snapshots if that is allowed and helps, but never the
 * newest one. */
bool snapshot_room_make(const struct snapshot_room *room, int fd, size_t len);

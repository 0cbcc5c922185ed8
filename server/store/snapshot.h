/* SPDX-License-Identifier: Apache-2.0
 *
 * Snapshots as files in the data folder: listing a checkpoint, receiving a snapshot from another replica, and
 * replacing the store with it (docs/consensus.md, "Snapshots").
 *
 *     DATA/checkpoint/         a checkpoint of this store that other replicas read; removed at start
 *     DATA/incoming/           files of a snapshot that is being received
 *     DATA/incoming.complete   exists once all these files are complete and synced
 *     DATA/store.old/          the store before an install
 *
 * A snapshot is installed only at start, so one code path handles every interruption:
 *     1. incoming.complete is durable             (until then the old store stays in use)
 *     2. store -> store.old, incoming -> store    (each a rename; done again after a crash)
 *     3. the log is reset to begin after the snapshot, if it does not hold the snapshot's last entry
 *     4. incoming.complete and store.old are removed
 *
 * Thread: any, one at a time.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"

#define SNAPSHOT_NAME_BYTES 64u /* name of a RocksDB file, with the NUL */

struct snapshot_file {
    char name[SNAPSHOT_NAME_BYTES];
    uint64_t bytes;
};

struct snapshot {
    uint64_t id;
    uint64_t index; /* index of the snapshot's last entry */
    uint64_t term;  /* term of that entry */
    size_t file_count;
    struct snapshot_file *files; /* owned */
};

void snapshot_done(struct snapshot *snapshot);

/* Lists the files of a checkpoint; id, index and term are left as they are. ERR_IO, ERR_LIMIT,
 * ERR_MEMORY. */
enum err snapshot_list(const char *folder, struct snapshot *out);

/* True if a file name from another replica is acceptable: letters, digits, `-`, `_` and `.`, but no leading dot. */
bool snapshot_name_is_good(const char *name, size_t len);

/* Creates an empty DATA/incoming and removes incoming.complete. */
enum err snapshot_receive_begin(const char *data);

/* Call when all files of `snapshot` are written: checks their sizes, syncs them and creates incoming.complete.
 * ERR_CORRUPT: a size is wrong. */
enum err snapshot_receive_end(const char *data, const struct snapshot *snapshot);

/* At the start, before the store is opened: step 2. *out_installing: steps 3 and 4 are to follow.
 * Also removes the remains of a transfer interrupted before step 1. `error` gets one sentence. */
enum err snapshot_install(const char *data, bool *out_installing, struct buffer *error);

/* At the start, when the log fits the store: step 4. */
enum err snapshot_install_end(const char *data);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a store that no replica has open: a checkpoint, a received snapshot, or the store before a start. Changes no
 * file. Any thread may call these functions.
 */
#pragma once

#include <stdatomic.h>

#include "server/tree/kv.h"

struct tree;

/* Opens the store in `dir` and its tree, and returns the result of read(). The rows that only one replica keeps for
 * its readers are hidden. Fails with ERR_CORRUPT if any read has met damage, or like store_open. */
enum err inspect_store(const char *dir,
                       enum err (*read)(void *arg, struct tree *tree, const struct kv *kv),
                       void *arg);

struct inspection {
    uint64_t index; /* the applied index that the store must have */
    bool is_gentle; /* leaves most of the disk and the processor to others */
    bool is_direct; /* reads the disk instead of the page cache */
    atomic_bool stop;
    _Atomic uint64_t rows; /* read so far */
    uint64_t hash;         /* the result: equal for replicas with equal rows */
};

/* Reads all rows, so that RocksDB verifies their checksums. Fails like inspect_store, or with ERR_CANCELED. */
enum err inspect_all_rows(const char *dir, struct inspection *inspection);

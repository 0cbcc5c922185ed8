/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of the tree on disk: RocksDB with its WAL off, one column family, and before it an overlay in memory that
 * takes the results of entries (docs/consensus.md, "The store"). A read searches the overlay, the frozen overlays, the
 * row cache and RocksDB, in this order. The overlay is frozen when it is old (OVERLAY_FREEZE_MS) or large
 * (OVERLAY_FREEZE_BYTES), and written by the store thread as ONE batch; the tree keeps its applied index in a row of
 * the same overlay, so data and applied index are always consistent.
 *
 * Call all functions from the loop unless noted. This is the only folder that includes <rocksdb/c.h>.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "server/tree/kv.h"

struct store;

struct store_options {
    const char *folder;        /* made if missing */
    bool read_only;            /* the folder must exist, and writes are discarded */
    size_t block_cache_bytes;  /* 0: 16 MiB */
    size_t row_cache_bytes;    /* 0: 1 MiB */
    size_t write_buffer_bytes; /* 0: 32 MiB */
    void (*wake)(void *arg);   /* called on any thread when store_poll has work */
    void *wake_arg;
};

/* Opens or makes the database and starts the store thread. Start time does not depend on the size
 * of the tree. ERR_IO, ERR_CORRUPT, ERR_BUSY, ERR_NO_SPACE, ERR_MEMORY; `error` gets one sentence. */
enum err store_open(const struct store_options *options, struct store **out, struct buffer *error);

/* Freezes, writes and flushes everything, ends the thread and closes. On a full disk it skips rows that do not fit;
 * the log has them. A running checkpoint may be left half done. NULL is fine. */
void store_close(struct store *store);

/* The rows, for the tree. Valid while the store is open. A failing read of RocksDB logs an error
 * line and ends the process with status 1. */
struct kv store_kv(struct store *store);

/* Call between two entries, never within one. Releases an overlay that has been written. Freezes the active overlay if
 * it is due (`now_ms` is monotonic) and no other is being written. Requests a flush when `log_bytes` (bytes of log
 * appended so far, from any base) has grown by STORE_FLUSH_LOG_BYTES since the last flush. */
void store_poll(struct store *store, uint64_t now_ms, uint64_t log_bytes);

/* True if the active overlay is full and a frozen one is still being written. Apply no further entries until `wake` is
 * called. While the disk is full this stays true, and the same batch is tried again every 500 ms. Other errors of the
 * disk log an error line and end the process with status 1. */
bool store_is_full(const struct store *store);

/* The row as it would be after a crash now: as of the last flush. Appends the value to *out; false
 * if there is no such row. Cheap. The persisted applied index tells how far the log may be compacted. */
bool store_get_persisted(const struct store *store, const void *key, size_t key_len,
                         struct buffer *out);

/* Call between two entries. Starts a checkpoint of all current rows, including the applied index, in `folder`. The
 * folder must not exist. Its parent must exist on the store's file system, because files are hard-linked. Entries
 * may still be applied; `wake` is called at the end. ERR_BUSY: a checkpoint is running, or its result has not been
 * polled. ERR_MEMORY. */
enum err store_checkpoint_start(struct store *store, const char *folder);

/* Call between two entries. Returns true once, when the checkpoint has ended with *out_err. ERR_OK: the folder is
 * complete, and synced; it is a store of its own for store_open. Else it is removed: ERR_NO_SPACE, ERR_IO,
 * ERR_EXISTS (nothing was touched), ERR_NAME_TOO_LONG. */
bool store_checkpoint_poll(struct store *store, enum err *out_err);

/* The time at which the overlay's age requires a store_poll; UINT64_MAX: none. */
uint64_t store_deadline_ms(const struct store *store);

/* Bytes total and free of the file system that holds the folder; from memory, renewed by the store
 * thread after each write and once a second. */
void store_disk_space(const struct store *store, uint64_t *out_total, uint64_t *out_free);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Stores the rows of the tree (docs/internals/replica.md, "The store"). Applying a log entry writes rows to the
 * overlay, a map in memory. Behind the overlay is RocksDB, with one column family and its WAL off. A read searches the
 * overlay, the frozen overlays, the row cache and RocksDB, in this order.
 *
 * The store thread writes a frozen overlay as a whole. The tree keeps its applied index in a row of the same overlay, so
 * data and applied index are always consistent.
 *
 * Call all functions from the loop unless noted. This is the only directory that includes <rocksdb/c.h>.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "server/store/disk_use.h"
#include "server/tree/kv.h"

struct store;

struct store_options {
    const char *dir;          /* made if missing */
    const char *log_dir;      /* only measured, for store_disk_use; may be NULL */
    bool read_only;           /* the directory must exist, and writes are discarded */
    bool is_direct;           /* tables and blobs are read with O_DIRECT */
    uint64_t replica_id;      /* replicas with different ids flush at different places of the log */
    size_t block_cache_bytes; /* 0: 16 MiB */
    size_t row_cache_bytes;   /* 0: 1 MiB */
    size_t write_buffer_bytes; /* 0: 32 MiB */
    void (*wake)(void *arg);   /* called on any thread when store_poll has work */
    void *wake_arg;
    void (*give_up)(void); /* for kv.give_up; if it is NULL, the process ends with status 1 */
};

/* Opens or creates the database and starts the store thread. The time this takes does not depend on the size of the
 * tree. Can fail with ERR_IO, ERR_CORRUPT, ERR_BUSY, ERR_NO_SPACE or ERR_MEMORY, and then `error` gets one sentence. */
enum err store_open(const struct store_options *options, struct store **out, struct buffer *error);

/* Freezes, writes and flushes all rows, stops the thread and closes the store. Fails with ERR_NO_SPACE or ERR_BUSY if a
 * full disk or a long stall keeps the newest rows from becoming durable. A running checkpoint may be left unfinished.
 * `store` may be NULL. */
enum err store_close(struct store *store);

/* Returns the key-value interface through which the tree accesses its rows. It is valid while the store is open. */
struct kv store_kv(struct store *store);

/* True once a read or a compaction has met damage, also after a restart. A damaged store reclaims no garbage. A read-only
 * store knows only what it has met itself. */
bool store_is_damaged(const struct store *store);
/* For the readers of a checkpoint, which shares its files with the store: it was damaged, or all of it was intact. */
void store_note_damage(struct store *store, const char *text);
void store_forget_damage(struct store *store);

/* Does the periodic work of the store. Call between two log entries, never while one is being applied.
 *   - Frees a frozen overlay that has been written.
 *   - Freezes and flushes the active overlay when it or the log has grown by STORE_FLUSH_BYTES, or by less on a small
 *     disk. The first flush comes earlier, depending on replica_id.
 *   - Freezes the active overlay when it has OVERLAY_LARGE_BYTES of large values.
 * It freezes nothing while another overlay is being written.
 * `now_ms` is monotonic. `log_bytes` counts the bytes appended to the log so far, from any starting value. */
void store_poll(struct store *store, uint64_t now_ms, uint64_t log_bytes);

/* True from the start of a write until the store_poll that sees its end. */
bool store_is_writing(const struct store *store);

/* True while RocksDB flushes or compacts in the background. Can block. */
bool store_is_flushing(const struct store *store);

/* True if the active overlay is full and a frozen overlay is still being written. The caller must then stop applying
 * log entries until `wake` is called. After a full disk the write never ends, and the caller must reopen the store
 * (disk_use.is_blocked). Any other disk error is logged and ends the process with status 1. */
bool store_is_full(const struct store *store);

/* Reads a row as of the last flush. A crash would leave the row in this state. Appends the value to *out. Returns false
 * if there is no such row. The call is cheap. Its purpose is to read the durable applied index, which limits the
 * compaction of the log. */
bool store_get_persisted(const struct store *store, const void *key, size_t key_len,
                         struct buffer *out);

/* Starts a checkpoint in `dir`. The checkpoint has all current rows, including the applied index. Call between two
 * log entries. The directory must not exist. Its parent must exist on the store's file system, because files are
 * hard-linked. The caller is allowed to apply log entries meanwhile. `wake` is called when the checkpoint ends. Fails
 * with ERR_BUSY if an earlier checkpoint is still running or has not been polled. Can also fail with ERR_NO_SPACE. */
enum err store_checkpoint_start(struct store *store, const char *dir);

/* Returns true once, when the checkpoint has ended, and stores the result in *out_err. Call between two entries. With
 * ERR_OK the directory is complete and synced, and store_open can open it. With ERR_EXISTS nothing was touched. With
 * ERR_NO_SPACE, ERR_IO or ERR_NAME_TOO_LONG the directory does not exist. */
bool store_checkpoint_poll(struct store *store, enum err *out_err);

/* Returns the newest measurement of the disk. The store measures after each write, and at least once a second. */
void store_disk_use(const struct store *store, struct disk_use *out);

/* Starts to reclaim the garbage that all changes so far have left. Call between two log entries. Returns false and does
 * nothing while the store is writing; `wake` is called when it has finished. disk_use.is_reclaiming shows the progress. */
bool store_reclaim(struct store *store, const struct reclaim_request *request);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's interface to RocksDB: point reads, scans, writes and checkpoints. A read that meets damage finds
 * nothing, and counts in database_failed_reads. After a full disk, or a compaction that met damage, the store must be
 * reopened. Any other failure ends the process. Nothing is lost by that, since the log has all changes that the store lacks.
 *
 * A row is "cached" if it can be read without waiting for the disk, else "cold".
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/base/omap.h"
#include "server/store/row_map.h"
#include "server/store/store.h"

struct database;
struct database_cursor;

/* Opens or creates the database in options->dir. Fails like store_open, and then appends a sentence to `error`. */
enum err database_open(const struct store_options *options, struct database **out,
                       struct buffer *error);

/* Closes the database, which may be NULL. Unflushed writes may be lost. */
void database_close(struct database *database);

/* Appends the value to *out. Returns false if there is no such key. Any thread may call this. */
bool database_get(struct database *database, const void *key, size_t key_len, struct buffer *out);

/* Like database_get, but never waits for the disk. Returns false if the read would block. Otherwise returns true, and
 * *out_found tells whether the key exists. */
bool database_get_cached(struct database *database, const void *key, size_t key_len,
                         struct buffer *out, bool *out_found);

/* Loads one page of a directory listing into memory. The page starts at the key `from`, and has only keys that begin
 * with the first prefix_len bytes of `from`. With only_checks, nothing is loaded, and the result tells whether the page
 * is already in memory. Any thread may call this. */
bool database_read_page(struct database *database, const void *from, size_t from_len,
                        size_t prefix_len, bool only_checks);

/* Like database_get, but reads the durable state as of the last flush. Any thread may call this. */
bool database_get_persisted(struct database *database, const void *key, size_t key_len,
                            struct buffer *out);

/* Writes the whole map, which must have a row, with tombstones as deletes. A crash keeps all of it or nothing. The rows
 * need not be durable before a flush, because the WAL is off. Any thread may call this, one at a time. After either of
 * these errors, no row has changed:
 *   ERR_BUSY      RocksDB is behind with its flushes or compactions.
 *   ERR_NO_SPACE  The disk is full, a quota is used up, or a compaction has met damage.
 *                 Reads still work, but write nothing more. */
enum err database_write(struct database *database, const struct row_map *map);

/* True if a flush or a compaction has met a full disk, so that RocksDB refuses writes. Call from the thread that
 * writes. */
bool database_is_blocked(struct database *database);

/* True while RocksDB flushes or compacts. Any thread may call this. */
bool database_is_working(const struct database *database);

/* Returns the growth after which the store must be flushed: STORE_FLUSH_BYTES, or less on a small disk. */
uint64_t database_flush_bytes(const struct database *database);

/* True if RocksDB slows down or stops writes. Any thread may call this. */
bool database_is_stalled(const struct database *database);

/* Makes earlier writes durable. Without `wait`, it only starts the flush in the background. ERR_NO_SPACE and ERR_BUSY
 * mean the same as for database_write. Call from the thread that writes. */
enum err database_flush(struct database *database, bool wait);

/* Creates `dir` and puts a database with all writes so far into it. Syncs the directory and its parent. After
 * ERR_NO_SPACE, ERR_IO or ERR_NAME_TOO_LONG the directory does not exist. After ERR_EXISTS the existing directory is
 * untouched. Any thread can call this function, as long as no other thread writes. */
enum err database_checkpoint(struct database *database, const char *dir);

enum database_size {
    DATABASE_MEMTABLES,
    DATABASE_TABLES,
    DATABASE_BLOBS,        /* the files of large values, with their garbage */
    DATABASE_BLOB_GARBAGE, /* as far as compactions have found it */
    DATABASE_WRITTEN,      /* all maps since the database was opened */
};

/* Any thread may call this. */
uint64_t database_bytes(const struct database *database, enum database_size size);

/* Returns the number of tables in level 0, in each of which a scan must seek. Any thread may call this. */
uint64_t database_level0_tables(const struct database *database);

/* Flushes, and compacts all tables. That can take minutes. Unless blob_bytes is 0, also rewrites the oldest blob files
 * without their garbage: at least one, and more up to that size. Returns their size. Any thread may call this, one at a
 * time. */
uint64_t database_compact(struct database *database, uint64_t blob_bytes);

/* Makes the running database_compact, and all later ones, return early. */
void database_stop_compacting(struct database *database);

/* Opens a cursor. It starts at the key `from`, and ends after the last key that has the prefix `last`. `from` must stay
 * valid until the cursor is closed. */
struct database_cursor *database_cursor_open(struct database *database, const void *from,
                                             size_t from_len, const void *last, size_t last_len);
void database_cursor_close(struct database_cursor *cursor);

/* Returns the row at the cursor, or false at the end. The row is valid until the cursor moves. The cursor may also
 * return rows beyond the prefix `last`, so the caller must check the key. */
bool database_cursor_get(const struct database_cursor *cursor, struct omap_entry *out_row);
void database_cursor_next(struct database_cursor *cursor);

/* Returns how many tombstones the cursors of this thread have stepped over. Only differences have a meaning. */
uint64_t database_skipped_rows(void);

/* Returns how many reads and cursors of this thread have met damage. Only differences have a meaning. */
uint64_t database_failed_reads(void);

/* These implement the functions of store.h. Any thread may call them. */
bool database_is_damaged(const struct database *database);
void database_note_damage(struct database *database, const char *text);
void database_forget_damage(struct database *database);

/* Logs an error line and ends the process with status 1. */
_Noreturn void store_die(const char *event, const char *error);

/* Appends the value of a row. Ends the process if it exceeds the maximum of `out`, because the reader would take the row
 * for empty. */
void store_copy_row(struct buffer *out, const void *value, size_t len);

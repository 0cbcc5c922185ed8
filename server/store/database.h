/* SPDX-License-Identifier: Apache-2.0
 *
 * The store's interface to RocksDB: point reads, scans, batch writes and checkpoints. Any failure after the open
 * ends the process, because a replica that cannot trust its disk must stop; the log has all changes that the store
 * lacks. The exception is a full disk: the store waits for space.
 *
 * A row is "cached" if it can be read without waiting for the disk, else "cold".
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/omap.h"
#include "server/store/store.h"

struct database;
struct database_cursor;

/* Opens or makes the database in options->folder. `error` gets a sentence. Errors as store_open. */
enum err database_open(const struct store_options *options, struct database **out,
                       struct buffer *error);

/* Closes the database. Unflushed writes may be lost. NULL is fine. */
void database_close(struct database *database);

/* Any thread. Appends the value to *out; false if there is no such key. */
bool database_get(const struct database *database, const void *key, size_t key_len,
                  struct buffer *out);

/* Like database_get, but never waits for the disk. False if the read would block; *out_found is then meaningless. */
bool database_get_cached(const struct database *database, const void *key, size_t key_len,
                         struct buffer *out, bool *out_found);

/* Any thread. Loads the first rows with a prefix into memory, as many as one page of a listing has. With only_checks
 * it only checks that they are in memory, and returns false if they are not. */
bool database_read_page(const struct database *database, const void *from, size_t from_len,
                        size_t prefix_len, bool only_checks);

/* Any thread. Like database_get, but reads the durable state as of the last flush. */
bool database_get_persisted(const struct database *database, const void *key, size_t key_len,
                            struct buffer *out);

/* Any thread. Writes the whole map as one batch, tombstones as deletes. Not durable before a flush:
 * the WAL is off. ERR_NO_SPACE: nothing was changed and no earlier write is lost; RocksDB checks for space every 5
 * s and then accepts writes again. Never close it on this error: its memtables hold unflushed data. ERR_BUSY:
 * nothing was changed, as RocksDB is behind with its flushes or compactions. */
enum err database_write(struct database *database, const struct omap *map);

/* Any thread. Makes earlier writes durable. Without `wait` it only starts the flush in the background. ERR_NO_SPACE
 * as above. */
enum err database_flush(struct database *database, bool wait);

/* Any thread, while no other thread writes. Creates a database with all writes so far in the new folder, and syncs
 * the folder and its parent. ERR_NO_SPACE and ERR_IO leave no folder. ERR_EXISTS leaves the existing one. */
enum err database_checkpoint(struct database *database, const char *folder);

/* Opens a cursor over the rows from `from` through those that begin with `last`. `from` must stay valid
 * until the cursor is closed. */
struct database_cursor *database_cursor_open(const struct database *database, const void *from,
                                             size_t from_len, const void *last, size_t last_len);
void database_cursor_close(struct database_cursor *cursor);

/* The row at the cursor, valid until the next step; false at the end. Beyond the end it may show
 * rows that do not begin with the prefix. */
bool database_cursor_get(const struct database_cursor *cursor, struct omap_entry *out_row);
void database_cursor_next(struct database_cursor *cursor);

/* Logs an error line and ends the process with status 1. */
_Noreturn void store_die(const char *event, const char *error);

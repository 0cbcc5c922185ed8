/* SPDX-License-Identifier: Apache-2.0
 *
 * Writes a map of the overlay to RocksDB. Normally the map becomes a table file, which RocksDB ingests as it is. That
 * saves a second copy in a memtable. But only the flush of a memtable makes blob files, so a map with large values goes
 * into the memtable as one batch.
 *
 * Invariants:
 *   1. A crash never leaves half a map or a gap. A table counts only once the MANIFEST names it. A batch goes into one
 *      memtable, and memtables are flushed in order. A table is ingested only while all memtables are empty.
 *   2. No write waits inside RocksDB, because that could deadlock on a full disk: the write would wait for a flush,
 *      while RocksDB (from version 8.9 on) resumes flushing only after all writes have ended.
 *   3. The name INCOMING_NAME is removed before a table is written under it. RocksDB ingests a file by a hard link, so
 *      after a crash this name may belong to a live table.
 *   4. Once RocksDB has met a full disk, all maps are batches until the next start. After it has recovered, RocksDB 7.8
 *      gives an ingested table the file number 0, and fails an assertion.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/check.h"
#include "common/limits.h"
#include "server/store/database_internal.h"
#include "server/store/ingest_guard.h"

/* A write batch is reused if it does not exceed this size. Allocating a batch takes longer than filling it. */
#define BATCH_BYTES_KEPT (4u * MIB)

#define STALL_TEXT "Write stall" /* in the status of a write that RocksDB would have stalled */
/* Newer versions than 7.8 refuse a flush with this text while they stall writes. */
#define STOP_TEXT "Writes have been stopped"

/* The rows of a map, in the order of their keys. */
struct rows {
    const struct omap_entry **all; /* owned */
    size_t count;
};

/* Converts and frees RocksDB's error text after a write. Returns ERR_NO_SPACE for a full disk and ERR_BUSY for a write
 * stall. Any other error ends the process. */
static enum err classify_error(struct database *database, const char *event, char *error)
{
    if (error == NULL) {
        return ERR_OK;
    }
    bool is_stalled = strstr(error, STALL_TEXT) != NULL || strstr(error, STOP_TEXT) != NULL;
    enum err err = is_stalled ? ERR_BUSY : database_error(error);

    if (err == ERR_IO) {
        store_die(event, error);
    }
    database->was_full = database->was_full || err == ERR_NO_SPACE;
    rocksdb_free(error);
    return err;
}

/* True if any write is only in a memtable. */
static bool has_unflushed(const struct database *database)
{
    return database_property(database, "rocksdb.num-entries-active-mem-table") != 0 ||
           database_property(database, "rocksdb.num-immutable-mem-table") != 0;
}

/* A flush or a compaction can meet a full disk and recover from it between two of our calls. */
static bool was_full(const struct database *database)
{
    return database->was_full || database_property(database, "rocksdb.background-errors") != 0;
}

/* ---- as a batch ---- */

/* Empties the batch. A small batch keeps its memory. */
static void renew_batch(struct database *database)
{
    size_t bytes = 0;

    (void)rocksdb_writebatch_data(database->batch, &bytes);
    if (bytes <= BATCH_BYTES_KEPT) {
        rocksdb_writebatch_clear(database->batch);
        return;
    }
    rocksdb_writebatch_destroy(database->batch);
    database->batch = rocksdb_writebatch_create();
}

static enum err write_batch(struct database *database, const struct rows *rows)
{
    char *error = NULL;
    rocksdb_writebatch_t *batch = database->batch;

    for (size_t i = 0; i < rows->count; i++) {
        const struct omap_entry *row = rows->all[i];
        const char *key = (const char *)row->key;
        if (row->deleted) {
            rocksdb_writebatch_delete(batch, key, row->key_len);
        } else {
            rocksdb_writebatch_put(batch, key, row->key_len, (const char *)row->value,
                                   row->value_len);
        }
    }
    CHECK_OP((size_t)rocksdb_writebatch_count(batch), ==, rows->count);
    rocksdb_write(database->db, database->write_options, batch, &error);
    renew_batch(database);
    return classify_error(database, "write_failed", error);
}

/* ---- as a table ---- */

void database_remove_incoming(const struct database *database)
{
    if (unlink(database->incoming) != 0 && errno != ENOENT) {
        store_die("write_failed", strerror(errno));
    }
}

/* Writes and syncs the file. Like the next function, returns RocksDB's error text, or NULL. */
static char *write_incoming(const struct database *database, const struct rows *rows)
{
    char *error = NULL;
    rocksdb_envoptions_t *options = rocksdb_envoptions_create();
    rocksdb_sstfilewriter_t *writer = rocksdb_sstfilewriter_create(options, database->options);

    rocksdb_sstfilewriter_open(writer, database->incoming, &error);
    for (size_t i = 0; i < rows->count && error == NULL; i++) {
        const struct omap_entry *row = rows->all[i];
        const char *key = (const char *)row->key;
        if (row->deleted) {
            rocksdb_sstfilewriter_delete(writer, key, row->key_len, &error);
        } else {
            rocksdb_sstfilewriter_put(writer, key, row->key_len, (const char *)row->value,
                                      row->value_len, &error);
        }
    }
    if (error == NULL) {
        rocksdb_sstfilewriter_finish(writer, &error);
    }
    rocksdb_sstfilewriter_destroy(writer);
    rocksdb_envoptions_destroy(options);
    return error;
}

static char *ingest_incoming(struct database *database)
{
    char *error = NULL;
    const char *path = database->incoming;
    rocksdb_ingestexternalfileoptions_t *options = rocksdb_ingestexternalfileoptions_create();

    rocksdb_ingestexternalfileoptions_set_move_files(options, 1);
    rocksdb_ingestexternalfileoptions_set_allow_blocking_flush(options, 0);
    rocksdb_ingest_external_file(database->db, &path, 1, options, &error);
    rocksdb_ingestexternalfileoptions_destroy(options);
    return error;
}

/* Returns true if RocksDB has the rows. Returns false, and changes no row, if it has met a full disk. */
static bool write_table(struct database *database, const struct rows *rows)
{
    database_remove_incoming(database);
    ingest_guard_begin();
    bool is_written =
        classify_error(database, "write_failed", write_incoming(database, rows)) == ERR_OK &&
        !was_full(database) &&
        classify_error(database, "write_failed", ingest_incoming(database)) == ERR_OK;
    ingest_guard_end();
    database_remove_incoming(database);
    return is_written;
}

/* ---- both ---- */

static enum err write_rows(struct database *database, const struct rows *rows, bool has_large)
{
    if (has_large || has_unflushed(database) || was_full(database)) {
        return write_batch(database, rows);
    }
    /* RocksDB holds back only batches. Tables would pile up in level 0, and each read would search all of them. */
    if (database_is_stalled(database)) {
        return ERR_BUSY;
    }
    return write_table(database, rows) ? ERR_OK : write_batch(database, rows);
}

enum err database_write(struct database *database, const struct row_map *map)
{
    const struct rows rows = {.all = row_map_sorted(map), .count = row_map_count(map)};

    CHECK_OP(rows.count, >, 0);
    if (rows.all == NULL) {
        store_die("write_failed", err_text(ERR_MEMORY));
    }
    enum err err = write_rows(database, &rows, row_map_large_bytes(map) != 0);
    if (err == ERR_OK) {
        atomic_fetch_add(&database->written_bytes, row_map_bytes(map));
    }
    free(rows.all);
    return err;
}

bool database_is_stalled(const struct database *database)
{
    return database_property(database, "rocksdb.actual-delayed-write-rate") != 0 ||
           database_property(database, "rocksdb.is-write-stopped") != 0;
}

enum err database_flush(struct database *database, bool wait)
{
    char *error = NULL;

    /* RocksDB would wait for a crowded level 0 even with nothing to flush. */
    if (!has_unflushed(database)) {
        return ERR_OK;
    }
    rocksdb_flushoptions_t *options = rocksdb_flushoptions_create();
    rocksdb_flushoptions_set_wait(options, wait);
    rocksdb_flush(database->db, options, &error);
    rocksdb_flushoptions_destroy(options);
    enum err err = classify_error(database, "flush_failed", error);
    /* Check that the flush really happened, because RocksDB can falsely report success (facebook/rocksdb#8046). The bug
     * occurs if the disk is full while RocksDB is still recovering from an earlier failure. */
    return err == ERR_OK && wait && has_unflushed(database) ? ERR_NO_SPACE : err;
}

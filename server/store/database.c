/* SPDX-License-Identifier: Apache-2.0
 *
 * A thin wrapper around RocksDB. The loop reads and the store thread writes (database_write.c). Opening and the options
 * are in database_open.c.
 *
 * Invariants:
 *   1. The WAL is off, so a crash loses the newest writes; the log still has their entries.
 *   2. There is one column family. Without a WAL, a crash could leave several families inconsistent with each other.
 *   3. No row is removed by a range, so iterators may ignore such removals.
 */
#include "server/store/database_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "server/store/no_wait.h"

/* Maximum length of the key that RocksDB gets as the upper bound of a scan. If the key is longer, the scan runs without
 * a bound. That is safe, because the scan checks the prefix of each key anyway. */
#define BOUND_BYTES_MAX 512u

/* After this many rows a scan switches to readahead and stops filling the block cache. */
#define LONG_SCAN_ROWS       200u
#define LONG_SCAN_READ_BYTES (256u * KIB)

/* Maximum number of rows in one page of a directory listing. A mount requests 64 KiB at a time, and each name takes at
 * least 160 bytes. */
#define PAGE_ROWS 400u

struct database_cursor {
    struct database *database;
    rocksdb_readoptions_t *options;
    rocksdb_iterator_t *iterator;
    size_t rows;                 /* rows passed so far */
    char bound[BOUND_BYTES_MAX]; /* RocksDB keeps a pointer to it while the iterator lives */
};

_Noreturn void store_die(const char *event, const char *error)
{
    log_error("store", event, "error=\"%s\"", error);
    /* Use _exit(), because RocksDB's threads are still running. Nothing is lost: the Raft log has all changes. */
    _exit(1);
}

enum err database_error(const char *text)
{
    bool is_full = strstr(text, strerror(ENOSPC)) != NULL || strstr(text, strerror(EDQUOT)) != NULL;

    return is_full ? ERR_NO_SPACE : ERR_IO;
}

bool database_file_is(const char *name, const char *extension)
{
    const char *dot = strrchr(name, '.');

    return dot != NULL && strcmp(dot, extension) == 0;
}

uint64_t database_property(const struct database *database, const char *name)
{
    uint64_t number = 0;

    if (rocksdb_property_int(database->db, name, &number) != 0) {
        store_die("read_failed", "a property of RocksDB is missing");
    }
    return number;
}

static _Thread_local uint64_t failed_reads;

uint64_t database_failed_reads(void)
{
    return failed_reads;
}

/* Takes and frees RocksDB's error text after a read, which may be NULL. */
static void take_error(struct database *database, char *error)
{
    if (error == NULL) {
        return;
    }
    if (!database_error_is_damage(error)) {
        store_die("read_failed", error);
    }
    failed_reads++;
    database_note_damage(database, error);
    rocksdb_free(error);
}

void store_copy_row(struct buffer *out, const void *value, size_t len)
{
    buffer_append(out, value, len);
    if (out->err != ERR_OK) {
        store_die("read_failed", err_text(out->err));
    }
}

/* Copies the value, if there is one, and frees the slice. */
static bool take_slice(rocksdb_pinnableslice_t *slice, struct buffer *out)
{
    size_t len = 0;

    if (slice == NULL) {
        return false;
    }
    const char *value = rocksdb_pinnableslice_value(slice, &len);
    store_copy_row(out, value, len);
    rocksdb_pinnableslice_destroy(slice);
    return true;
}

static bool get(struct database *database, const rocksdb_readoptions_t *options, const void *key,
                size_t key_len, struct buffer *out)
{
    char *error = NULL;
    /* A pinned read copies the bytes only once, from the block cache into the caller's buffer. */
    rocksdb_pinnableslice_t *slice =
        rocksdb_get_pinned(database->db, options, key, key_len, &error);

    take_error(database, error);
    return take_slice(slice, out);
}

bool database_get_cached(struct database *database, const void *key, size_t key_len,
                         struct buffer *out, bool *out_found)
{
    char *error = NULL;

    no_wait_begin();
    rocksdb_pinnableslice_t *slice =
        rocksdb_get_pinned(database->db, database->read_options, key, key_len, &error);
    if (no_wait_end() && error != NULL) {
        CHECK(slice == NULL);
        rocksdb_free(error);
        return false;
    }
    take_error(database, error);
    *out_found = take_slice(slice, out);
    return true;
}

bool database_get(struct database *database, const void *key, size_t key_len, struct buffer *out)
{
    return get(database, database->read_options, key, key_len, out);
}

bool database_get_persisted(struct database *database, const void *key, size_t key_len,
                            struct buffer *out)
{
    return get(database, database->persisted_options, key, key_len, out);
}

/* Computes the smallest byte string that sorts after all keys with this prefix. To do so, drops trailing 0xff bytes and
 * increments the last byte. Returns the length of the string. Returns 0 if no such string exists or if its length
 * exceeds BOUND_BYTES_MAX. */
static size_t bound_of_prefix(const void *prefix, size_t prefix_len, char *bound)
{
    const unsigned char *bytes = prefix;

    while (prefix_len > 0 && bytes[prefix_len - 1] == 0xff) {
        prefix_len--;
    }
    if (prefix_len == 0 || prefix_len > BOUND_BYTES_MAX) {
        return 0;
    }
    memcpy(bound, prefix, prefix_len);
    bound[prefix_len - 1] = (char)(bytes[prefix_len - 1] + 1);
    return prefix_len;
}

struct database_cursor *database_cursor_open(struct database *database, const void *from,
                                             size_t from_len, const void *last, size_t last_len)
{
    struct database_cursor *cursor = xmalloc(sizeof(*cursor));

    cursor->database = database;
    cursor->rows = 0;
    cursor->options = rocksdb_readoptions_create();
    /* Turn off RocksDB's handling of range deletions, which we never use. Before RocksDB 8.7, that code loses a read
     * error that occurs between two table files. The scan then silently skips rows. */
    rocksdb_readoptions_set_ignore_range_deletions(cursor->options, 1);
    /* Set an upper bound, so that RocksDB does not step over deleted rows after the last row that we want. */
    size_t bound_len = bound_of_prefix(last, last_len, cursor->bound);
    if (bound_len != 0) {
        rocksdb_readoptions_set_iterate_upper_bound(cursor->options, cursor->bound, bound_len);
    }
    cursor->iterator = rocksdb_create_iterator(database->db, cursor->options);
    rocksdb_iter_seek(cursor->iterator, from_len != 0 ? from : "", from_len);
    return cursor;
}

void database_cursor_close(struct database_cursor *cursor)
{
    rocksdb_iter_destroy(cursor->iterator);
    rocksdb_readoptions_destroy(cursor->options);
    free(cursor);
}

bool database_cursor_get(const struct database_cursor *cursor, struct omap_entry *out_row)
{
    char *error = NULL;

    if (!rocksdb_iter_valid(cursor->iterator)) {
        rocksdb_iter_get_error(cursor->iterator, &error);
        take_error(cursor->database, error);
        return false;
    }
    *out_row = (struct omap_entry){.deleted = false};
    out_row->key = (const uint8_t *)rocksdb_iter_key(cursor->iterator, &out_row->key_len);
    out_row->value = (const uint8_t *)rocksdb_iter_value(cursor->iterator, &out_row->value_len);
    return true;
}

/* Continues from the same row with a new iterator that is tuned for long scans. The new iterator might see rows that
 * the old iterator could not see yet. That is harmless: these rows are also in the overlay, and the overlay takes
 * precedence. */
static void switch_to_long_scan(struct database_cursor *cursor)
{
    rocksdb_iterator_t *before = cursor->iterator;
    size_t key_len = 0;
    const char *key = rocksdb_iter_key(before, &key_len);

    rocksdb_readoptions_set_readahead_size(cursor->options, LONG_SCAN_READ_BYTES);
    rocksdb_readoptions_set_fill_cache(cursor->options, 0);
    cursor->iterator = rocksdb_create_iterator(cursor->database->db, cursor->options);
    rocksdb_iter_seek(cursor->iterator, key, key_len);
    rocksdb_iter_destroy(before);
}

void database_cursor_next(struct database_cursor *cursor)
{
    rocksdb_iter_next(cursor->iterator);
    cursor->rows++;
    if (cursor->rows == LONG_SCAN_ROWS && rocksdb_iter_valid(cursor->iterator)) {
        switch_to_long_scan(cursor);
    }
}

uint64_t database_skipped_rows(void)
{
    rocksdb_set_perf_level(rocksdb_enable_count);
    rocksdb_perfcontext_t *counters = rocksdb_perfcontext_create();
    uint64_t count = rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count);

    rocksdb_perfcontext_destroy(counters);
    return count;
}

bool database_read_page(struct database *database, const void *from, size_t from_len,
                        size_t prefix_len, bool only_checks)
{
    char *error = NULL;

    if (only_checks) {
        no_wait_begin();
    }
    struct database_cursor *cursor =
        database_cursor_open(database, from, from_len, from, prefix_len);
    while (cursor->rows < PAGE_ROWS && rocksdb_iter_valid(cursor->iterator)) {
        database_cursor_next(cursor);
    }
    /* Discard any error: the real read will hit it again. */
    rocksdb_iter_get_error(cursor->iterator, &error);
    rocksdb_free(error);
    database_cursor_close(cursor);
    return !only_checks || !no_wait_end();
}

void database_close(struct database *database)
{
    if (database == NULL) {
        return;
    }
    if (database->db != NULL) {
        rocksdb_close(database->db);
    }
    rocksdb_writebatch_destroy(database->batch);
    rocksdb_readoptions_destroy(database->read_options);
    rocksdb_readoptions_destroy(database->persisted_options);
    rocksdb_writeoptions_destroy(database->write_options);
    rocksdb_options_destroy(database->options);
    free(database->dir);
    free(database);
}

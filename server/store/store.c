/* SPDX-License-Identifier: Apache-2.0
 *
 * The rows of the tree: implements struct kv over the overlay, the row cache and RocksDB. "Cached" and "cold" are
 * explained in database.h.
 *
 * Invariants:
 *   1. A map is frozen only between two log entries. So RocksDB always holds the complete state after some entry, and
 *      the applied index in RocksDB names that entry.
 *   2. A frozen map is dropped only after its rows are in RocksDB, so a reader always finds them in one of the two.
 *   3. store_is_writing() is true exactly while a job is outstanding. If a frozen map exists, a job is outstanding.
 *   4. Maps reach RocksDB in order and without gaps, because later results depend on earlier ones. If a map cannot
 *      be written, no later map is.
 *   5. A tombstone is hidden only if the layers below its map have no value for its key.
 *
 * A checkpoint freezes a map at once, even if another is still being written. Its states:
 *
 *     NONE --start--> WAITS --the job before is done--> RUNS --taken back--> ENDED --poll--> NONE
 */
#include "server/store/store.h"

#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "server/store/database.h"
#include "server/store/fetch.h"
#include "server/store/key_cache.h"
#include "server/store/miss_cache.h"
#include "server/store/overlay.h"
#include "server/store/reclaim.h"
#include "server/store/row_cache.h"
#include "server/store/store_thread.h"
#include "server/store/warm.h"

#define UPDATES_IN_AN_ITERATION 1024u /* rows updated in the cache per iteration */
#define SCAN_START_ROWS         32u /* starting a scan takes as long as stepping over this many rows */
#define TABLE_SEEK_ROWS         8u /* and a seek in one more table as long as over this many */
#define WORN_ROWS               8u /* a scan is worn if it meets this many more tombstones than rows */
#define FEW_KEYS_BYTES          512u /* reading so many keys one by one costs no more than a seek */
#define COLD_MS                 10000u /* how long has_cold_rows stays set after a cold row was seen */

enum checkpoint_state {
    CHECKPOINT_NONE,
    CHECKPOINT_WAITS, /* the checkpoint's map is frozen but not yet submitted to the store thread */
    CHECKPOINT_RUNS,  /* the thread is making the checkpoint */
    CHECKPOINT_ENDED, /* the result has not been polled yet */
};

struct store {
    struct overlay overlay;
    struct row_cache cache;
    struct key_cache keys;
    struct miss_cache misses;
    struct database *database;   /* owned */
    struct store_thread *thread; /* owned */
    struct meter *meter;         /* owned */
    struct reclaim *reclaim;     /* owned */
    struct store_warm *warm;     /* owned; may be NULL */
    struct fetch *fetch;         /* owned */
    struct buffer cached_row;    /* scratch buffer */
    bool has_cold_rows;          /* a cold row was seen recently */
    uint64_t cold_ms;            /* when the last cold row was seen */
    bool has_failed;             /* for kv.has_failed */
    void (*give_up)(void);
    bool read_only;
    uint64_t flush_bytes;       /* the growth after which the store is flushed */
    uint64_t flushed_log_bytes; /* log_bytes when the last flush was asked for */
    bool has_log_bytes;         /* store_poll was called */
    uint64_t head_start_bytes;  /* the next flush comes this much earlier */
    bool job_has_map;           /* the thread writes the oldest frozen map */
    size_t rows_to_update;      /* rows of that map that the row cache has not got yet */
    void (*wake)(void *arg);
    void *wake_arg;
    enum checkpoint_state checkpoint;
    char *checkpoint_dir; /* owned; NULL when there is none */
    enum err checkpoint_err;
    bool reclaim_waits; /* the reclaim begins when the thread has written the frozen map */
    struct reclaim_request reclaim_request;
    uint64_t skipped_rows; /* for disk_use */
};

/* ---- The rows ---- */

static void note_cold_row(struct store *store)
{
    store->has_cold_rows = true;
    store->cold_ms = clock_monotonic_ms();
}

/* Caches the result of a read from RocksDB. `value` is NULL if it has found no row, which damage can also cause. */
static void cache_result(struct store *store, const void *key, size_t key_len,
                         const struct buffer *value)
{
    if (value != NULL) {
        row_cache_put(&store->cache, key, key_len, value->data, value->len);
    } else if (!store_is_damaged(store)) {
        miss_cache_add(&store->misses, key, key_len);
    }
}

/* Reads a row that is not in the overlay. */
static bool row_get_below(struct store *store, const void *key, size_t key_len, struct buffer *out)
{
    size_t value_len;
    bool is_found = false;
    const uint8_t *value = row_cache_get(&store->cache, key, key_len, &value_len);

    if (value != NULL) {
        store_copy_row(out, value, value_len);
        return true;
    }
    if (miss_cache_has(&store->misses, key, key_len)) {
        return false;
    }
    uint64_t failed_before = database_failed_reads();
    if (!database_get_cached(store->database, key, key_len, out, &is_found)) {
        note_cold_row(store);
        is_found = database_get(store->database, key, key_len, out);
    }
    store->has_failed = store->has_failed || database_failed_reads() != failed_before;
    cache_result(store, key, key_len, is_found ? out : NULL);
    return is_found;
}

static bool row_get(void *context, const void *key, size_t key_len, struct buffer *out)
{
    struct store *store = context;
    const struct omap_entry *entry = overlay_get(&store->overlay, key, key_len);

    buffer_clear(out);
    if (entry == NULL) {
        return row_get_below(store, key, key_len, out);
    }
    if (entry->deleted) {
        return false;
    }
    store_copy_row(out, entry->value, entry->value_len);
    return true;
}

static bool is_row_cached(struct store *store, const void *key, size_t key_len)
{
    size_t len = 0;
    bool is_found = false;

    if (overlay_get(&store->overlay, key, key_len) != NULL ||
        row_cache_get(&store->cache, key, key_len, &len) != NULL ||
        miss_cache_has(&store->misses, key, key_len)) {
        return true;
    }
    buffer_clear(&store->cached_row);
    if (!database_get_cached(store->database, key, key_len, &store->cached_row, &is_found)) {
        note_cold_row(store);
        return fetch_row(store->fetch, key, key_len, 0);
    }
    cache_result(store, key, key_len, is_found ? &store->cached_row : NULL);
    return true;
}

static bool is_page_cached(struct store *store, const void *from, size_t from_len,
                           size_t prefix_len)
{
    struct key_list keys;
    struct key_list_item item;

    if (key_cache_get(&store->keys, from, from_len, prefix_len, &keys)) {
        bool is_cached = true;
        for (size_t at = 0; key_list_next(&keys, &at, &item);) {
            is_cached = is_row_cached(store, item.key, item.len) && is_cached;
        }
        return is_cached;
    }
    if (database_read_page(store->database, from, from_len, prefix_len, /* only_checks */ true)) {
        return true;
    }
    note_cold_row(store);
    return fetch_row(store->fetch, from, from_len, prefix_len);
}

static bool row_is_cached(void *context, const void *key, size_t key_len, size_t prefix_len)
{
    return prefix_len != 0 ? is_page_cached(context, key, key_len, prefix_len)
                           : is_row_cached(context, key, key_len);
}

static void row_put(void *context, const void *key, size_t key_len, const void *value,
                    size_t value_len)
{
    struct store *store = context;

    row_map_put(store->overlay.active, key, key_len, value != NULL ? value : "", value_len);
    key_cache_update(&store->keys, key, key_len, /* is_live */ true);
}

/* True if the active map has this row, and no layer below has a value for it. False also if it would be costly to find out: a large row
 * may have a large predecessor, and a cold row needs the disk. */
static bool is_only_active(struct store *store, const void *key, size_t key_len)
{
    const struct omap_entry *active = row_map_get(store->overlay.active, key, key_len);
    bool is_found = false;

    if (active == NULL || active->value_len >= LARGE_VALUE_BYTES) {
        return false;
    }
    const struct omap_entry *frozen = overlay_get_frozen(&store->overlay, key, key_len);
    if (frozen != NULL) {
        return frozen->deleted;
    }
    buffer_clear(&store->cached_row);
    return database_get_cached(store->database, key, key_len, &store->cached_row, &is_found) &&
           !is_found && !store_is_damaged(store);
}

/* Locks and queues make and remove rows all the time. Their tombstones cover nothing, and would slow down each scan. */
static void row_remove(void *context, const void *key, size_t key_len)
{
    struct store *store = context;
    bool covers_nothing = is_only_active(store, key, key_len);

    row_map_put(store->overlay.active, key, key_len, NULL, 0);
    key_cache_update(&store->keys, key, key_len, /* is_live */ false);
    if (covers_nothing) {
        row_map_hide(store->overlay.active, key, key_len);
    }
}

static void row_take(void *context, struct omap *rows)
{
    struct store *store = context;
    const struct omap_entry *next = NULL;

    for (const struct omap_entry *row = omap_seek(rows, NULL, 0); row != NULL; row = next) {
        next = omap_next(rows, row);
        if (row->deleted) {
            row_remove(store, row->key, row->key_len);
            omap_remove(rows, row->key, row->key_len);
        } else {
            key_cache_update(&store->keys, row->key, row->key_len, /* is_live */ true);
        }
    }
    row_map_take(store->overlay.active, rows);
}

typedef bool row_fn(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                    size_t value_len);

/* Counts the tombstones that have made a scan more than twice as slow, unless a reclaim is removing them. Each reclaim
 * flushes a few live rows that soon become tombstones, so counting all would cause one reclaim after another.
 *
 * Also counts the seeks in level 0 beyond its first table. RocksDB waits for eight tables there, however small they are. */
static void count_skipped(struct store *store, uint64_t skipped, uint64_t found)
{
    uint64_t allowed = found + SCAN_START_ROWS;

    if (!store->reclaim_waits && !reclaim_is_running(store->reclaim)) {
        uint64_t tables = meter_get(store->meter).level0_tables;
        store->skipped_rows += skipped > allowed ? skipped - allowed : 0;
        store->skipped_rows += tables > 1 ? (tables - 1) * TABLE_SEEK_ROWS : 0;
    }
}

/* A scan from the key `from` through the last key that has the prefix `last`. */
struct scan {
    const void *from;
    size_t from_len;
    const void *last;
    size_t last_len;
    row_fn *each;
    void *arg;
    uint64_t found;
    uint64_t skipped; /* tombstones */
};

static bool is_past_end(const struct scan *scan, const void *key, size_t key_len)
{
    return omap_compare(key, MIN(key_len, scan->last_len), scan->last, scan->last_len) > 0;
}

/* Merges the overlay with RocksDB. If a key is in both, the overlay takes precedence. Sets *out_keys to the keys that it
 * finds. Returns true if it has reached the end of the scan. */
static bool scan_layers(struct store *store, struct scan *scan, struct key_list *out_keys)
{
    struct overlay_cursor overlay;
    struct omap_entry stored;
    uint8_t last_kind = scan->last_len != 0 ? *(const uint8_t *)scan->last : UINT8_MAX;
    uint64_t skipped_before = database_skipped_rows();
    bool is_at_end = false;

    key_list_begin(out_keys, scan->from, scan->from_len);
    overlay_seek(&store->overlay, scan->from, scan->from_len, last_kind, &overlay);
    struct database_cursor *cursor = database_cursor_open(
        store->database, scan->from, scan->from_len, scan->last, scan->last_len);
    for (;;) {
        const struct omap_entry *upper = overlay_cursor_get(&overlay);
        uint64_t failed_before = database_failed_reads();
        const struct omap_entry *lower = database_cursor_get(cursor, &stored) ? &stored : NULL;
        if (database_failed_reads() != failed_before) {
            store->has_failed = true;
            break;
        }
        int order = overlay_compare(upper, lower);
        const struct omap_entry *row = order <= 0 ? upper : lower;

        is_at_end = row == NULL || is_past_end(scan, row->key, row->key_len);
        if (is_at_end) {
            break;
        }
        scan->skipped += row->deleted;
        if (!row->deleted) {
            scan->found++;
            key_list_append(out_keys, row->key, row->key_len);
            if (!scan->each(scan->arg, row->key, row->key_len, row->value, row->value_len)) {
                break;
            }
        }
        if (order <= 0) {
            overlay_cursor_next(&overlay);
        }
        if (order >= 0) {
            database_cursor_next(cursor);
        }
    }
    database_cursor_close(cursor);
    scan->skipped += database_skipped_rows() - skipped_before;
    count_skipped(store, scan->skipped, scan->found);
    return is_at_end;
}

/* Reads the rows of a scan by their keys. */
static void scan_keys(struct store *store, const struct scan *scan, const struct key_list *keys)
{
    struct buffer value = {0};
    struct key_list_item item;

    for (size_t at = 0; key_list_next(keys, &at, &item);) {
        if (!row_get(store, item.key, item.len, &value)) {
            CHECK(store->has_failed);
            break;
        }
        const uint8_t *bytes = value.len != 0 ? value.data : (const uint8_t *)"";
        if (!scan->each(scan->arg, item.key, item.len, bytes, value.len)) {
            break;
        }
    }
    buffer_done(&value);
}

static void row_scan(void *context, const void *from, size_t from_len, size_t prefix_len,
                     row_fn *each, void *arg)
{
    struct store *store = context;
    struct scan scan = {from, from_len, from, prefix_len, each, .arg = arg};
    struct key_list keys; /* A copy, because each() may scan too, which changes the cache. */

    CHECK_OP(prefix_len, <=, from_len);
    if (key_cache_get(&store->keys, from, from_len, prefix_len, &keys)) {
        scan_keys(store, &scan, &keys);
    } else if (scan_layers(store, &scan, &keys)) {
        bool is_worn = scan.skipped > scan.found + WORN_ROWS;
        key_cache_add(&store->keys, &keys, prefix_len,
                      is_worn ? KEY_LIST_BYTES_MAX : FEW_KEYS_BYTES);
    }
}

static void row_scan_to(void *context, const void *from, const void *last, size_t len, row_fn *each,
                        void *arg)
{
    struct key_list keys;

    (void)scan_layers(context, &(struct scan){from, len, last, len, each, .arg = arg}, &keys);
}

static bool row_get_durable(void *context, const void *key, size_t key_len, struct buffer *out)
{
    buffer_clear(out);
    return store_get_persisted(context, key, key_len, out);
}

static void row_give_up(void *context)
{
    const struct store *store = context;

    if (store->give_up != NULL) {
        store->give_up();
    }
    store_die("read_failed",
              "a row that is needed is damaged; restore a backup with 'quorumd --restore', or "
              "discard the changes that need the row with 'quorumd --recover-alone'");
}

struct kv store_kv(struct store *store)
{
    return (struct kv){
        .context = store,
        .has_failed = &store->has_failed,
        .give_up = row_give_up,
        .get = row_get,
        .get_durable = row_get_durable,
        .has_cold_rows = store->fetch != NULL ? &store->has_cold_rows : NULL,
        .is_cached = row_is_cached,
        .put = row_put,
        .remove = row_remove,
        .take = row_take,
        .scan = row_scan,
        .scan_to = row_scan_to,
    };
}

bool store_is_damaged(const struct store *store)
{
    return database_is_damaged(store->database);
}

void store_note_damage(struct store *store, const char *text)
{
    database_note_damage(store->database, text);
}

void store_forget_damage(struct store *store)
{
    database_forget_damage(store->database);
}

/* ---- Freezing ---- */

bool store_is_writing(const struct store *store)
{
    return store_thread_is_busy(store->thread);
}

bool store_is_flushing(const struct store *store)
{
    return database_is_working(store->database);
}

/* Freezes the active overlay if it has rows. */
static void freeze(struct store *store)
{
    if (row_map_count(store->overlay.active) > 0) {
        overlay_freeze(&store->overlay);
    }
}

/* Gives the oldest frozen overlay, if there is one, to the thread. */
static void give(struct store *store, bool flush, const char *checkpoint)
{
    struct store_job job = {
        .map = store->overlay.frozen[0], .flush = flush, .checkpoint = checkpoint};

    CHECK(!store_is_writing(store));
    store->job_has_map = job.map != NULL;
    store->rows_to_update = job.map != NULL ? row_map_count(job.map) : 0;
    store_thread_give(store->thread, &job);
}

static void begin_checkpoint(struct store *store)
{
    CHECK(store->overlay.frozen[1] == NULL);
    store->checkpoint = CHECKPOINT_RUNS;
    give(store, /* flush */ false, store->checkpoint_dir);
}

/* Copies the rows of the oldest frozen map into the row cache. These rows are about to leave the overlay, and the cache
 * must not serve their old values afterwards. A row that is not cached is skipped. Each call handles a limited number
 * of rows, to keep the event loop responsive. */
static void update_cache(struct store *store)
{
    for (size_t i = 0; i < UPDATES_IN_AN_ITERATION && store->rows_to_update != 0; i++) {
        const struct omap_entry *row =
            row_map_at(store->overlay.frozen[0], --store->rows_to_update);
        if (row->deleted) {
            row_cache_forget(&store->cache, row->key, row->key_len);
        } else {
            row_cache_update(&store->cache, row->key, row->key_len, row->value, row->value_len);
        }
    }
    if (store->rows_to_update != 0 && store->wake != NULL) {
        store->wake(store->wake_arg);
    }
}

/* Collects the store thread's job if the job has finished. Returns false only if the store is closing and the thread
 * has abandoned the write. */
static bool take_back(struct store *store)
{
    struct store_result result = {.is_written = true};

    if (!store_thread_take_back(store->thread, &result)) {
        return true;
    }
    if (store->checkpoint == CHECKPOINT_RUNS) {
        store->checkpoint = CHECKPOINT_ENDED;
        store->checkpoint_err = result.err;
    }
    if (store->job_has_map && result.is_written) {
        store_thread_dispose(store->thread, overlay_take_frozen(&store->overlay));
        miss_cache_clear(&store->misses);
        store->job_has_map = false;
    }
    return result.is_written;
}

/* Collects a finished job. Then starts the checkpoint that was waiting for the job, if any. */
static void advance(struct store *store)
{
    update_cache(store);
    if (store->rows_to_update == 0) {
        bool is_written = take_back(store);
        CHECK(is_written);
    }
    if (store->reclaim_waits && !store_is_writing(store)) {
        store->reclaim_waits = false;
        reclaim_begin(store->reclaim, &store->reclaim_request);
    }
    if (store->checkpoint == CHECKPOINT_WAITS && !store_is_writing(store)) {
        begin_checkpoint(store);
    }
    CHECK(store->overlay.frozen[0] == NULL || store_is_writing(store));
}

/* Returns the head start of a replica's first flush. A flush slows a replica down for a moment. If the replicas flush
 * at different times, a majority is always fast. The multiples of the golden ratio spread any number of ids evenly. */
static uint64_t first_head_start(uint64_t replica_id, uint64_t flush_bytes)
{
    return replica_id * (flush_bytes * 618 / 1000) % flush_bytes;
}

void store_poll(struct store *store, uint64_t now_ms, uint64_t log_bytes)
{
    advance(store);
    store->has_cold_rows = store->has_cold_rows && now_ms < store->cold_ms + COLD_MS;
    /* Restart the count of bytes since the last flush if this is the first call, or if the log was reset. */
    if (!store->has_log_bytes || log_bytes < store->flushed_log_bytes) {
        store->has_log_bytes = true;
        store->flushed_log_bytes = log_bytes;
    }
    if (store_is_writing(store)) {
        return;
    }
    const struct row_map *active = store->overlay.active;
    uint64_t grown =
        store->head_start_bytes + MAX(log_bytes - store->flushed_log_bytes, row_map_bytes(active));
    bool flush = grown >= store->flush_bytes;
    if (flush) {
        store->flushed_log_bytes = log_bytes;
        /* The next flush makes up for the delay of this one, so that the replicas keep their distance. */
        store->head_start_bytes = grown % store->flush_bytes;
    }
    if (flush || row_map_large_bytes(active) >= OVERLAY_LARGE_BYTES) {
        freeze(store);
        give(store, flush, /* checkpoint */ NULL);
    }
}

bool store_is_full(const struct store *store)
{
    return store->overlay.frozen[0] != NULL &&
           (row_map_bytes(store->overlay.active) >= OVERLAY_HALF_BYTES ||
            overlay_bytes(&store->overlay) >= OVERLAY_BYTES_MAX);
}

bool store_get_persisted(const struct store *store, const void *key, size_t key_len,
                         struct buffer *out)
{
    return database_get_persisted(store->database, key, key_len, out);
}

/* ---- Checkpoints ---- */

enum err store_checkpoint_start(struct store *store, const char *dir)
{
    if (meter_get(store->meter).is_blocked) {
        return ERR_NO_SPACE;
    }
    if (store->checkpoint != CHECKPOINT_NONE) {
        return ERR_BUSY;
    }
    store->checkpoint_dir = xstrdup(dir);
    advance(store);
    /* Freeze the active map now, so that the checkpoint includes no log entry applied after this call. The store thread
     * might still be writing the previous map. */
    freeze(store);
    store->checkpoint = CHECKPOINT_WAITS;
    if (!store_is_writing(store)) {
        begin_checkpoint(store);
    }
    return ERR_OK;
}

bool store_checkpoint_poll(struct store *store, enum err *out_err)
{
    advance(store);
    if (store->checkpoint == CHECKPOINT_NONE ||
        (store->checkpoint != CHECKPOINT_ENDED && !meter_get(store->meter).is_blocked)) {
        return false;
    }
    /* A blocked thread keeps its job, but never looks at the directory again. */
    *out_err = store->checkpoint == CHECKPOINT_ENDED ? store->checkpoint_err : ERR_NO_SPACE;
    store->checkpoint = CHECKPOINT_NONE;
    free(store->checkpoint_dir);
    store->checkpoint_dir = NULL;
    return true;
}

/* ---- Disk space ---- */

void store_disk_use(const struct store *store, struct disk_use *out)
{
    *out = meter_get(store->meter);
    out->unflushed += overlay_bytes(&store->overlay);
    out->is_damaged = store_is_damaged(store);
    out->skipped_rows = store->skipped_rows;
    reclaim_report(store->reclaim, out);
    out->is_writing = out->is_writing || store_is_writing(store);
    out->is_reclaiming = out->is_reclaiming || store->reclaim_waits;
}

bool store_reclaim(struct store *store, const struct reclaim_request *request)
{
    advance(store);
    if (store_is_writing(store) || store_is_damaged(store)) {
        return false;
    }
    store->reclaim_waits = true;
    store->skipped_rows = 0;
    store->reclaim_request = *request;
    freeze(store);
    give(store, /* flush */ false, /* checkpoint */ NULL);
    return true;
}

/* ---- Open and close ---- */

static void store_free(struct store *store)
{
    reclaim_free(store->reclaim);
    meter_free(store->meter);
    database_close(store->database);
    overlay_done(&store->overlay);
    row_cache_done(&store->cache);
    key_cache_done(&store->keys);
    buffer_done(&store->cached_row);
    free(store->checkpoint_dir);
    free(store);
}

/* Opens the database and starts the threads. */
static enum err start(struct store *store, const struct store_options *options,
                      struct buffer *error)
{
    TRY(database_open(options, &store->database, error));
    store->meter = meter_new(options, store->database);
    store->reclaim = reclaim_new(store->database, store->meter);
    enum err err = store_thread_open(options, store->database, store->meter, &store->thread);
    if (err != ERR_OK) {
        buffer_printf(error, "cannot start the store thread: %s", err_text(err));
        return err;
    }
    store->flush_bytes = database_flush_bytes(store->database);
    store->head_start_bytes = first_head_start(options->replica_id, store->flush_bytes);
    if (options->wake != NULL) {
        store->fetch = fetch_new(store->database, options->wake, options->wake_arg);
    }
    note_cold_row(store); /* assume that rows are cold, as they are after a reboot */
    store->warm = options->read_only ? NULL : store_warm_begin(options->dir);
    return ERR_OK;
}

enum err store_open(const struct store_options *options, struct store **out, struct buffer *error)
{
    struct store *store = xcalloc(1, sizeof(*store));
    sigset_t all;
    sigset_t before;

    overlay_init(&store->overlay);
    row_cache_init(&store->cache, options->row_cache_bytes);
    store->read_only = options->read_only;
    store->give_up = options->give_up;
    store->wake = options->wake;
    store->wake_arg = options->wake_arg;
    /* Block all signals while RocksDB creates its threads. They inherit the mask, so only the main thread receives
     * signals. */
    (void)sigfillset(&all);
    CHECK_OP(pthread_sigmask(SIG_SETMASK, &all, &before), ==, 0);
    enum err err = start(store, options, error);
    CHECK_OP(pthread_sigmask(SIG_SETMASK, &before, NULL), ==, 0);
    if (err != ERR_OK) {
        store_free(store);
        *out = NULL;
        return err;
    }
    *out = store;
    return ERR_OK;
}

/* Makes all rows durable. Call after store_thread_begin_close, while there is no job. */
static enum err write_rest(struct store *store)
{
    struct store_result result;
    bool is_written = true;

    while (is_written && !overlay_is_empty(&store->overlay)) {
        if (store->overlay.frozen[0] == NULL) {
            freeze(store);
        }
        give(store, /* flush */ false, /* checkpoint */ NULL);
        store_thread_wait(store->thread);
        is_written = take_back(store);
    }
    if (!is_written) {
        return ERR_NO_SPACE;
    }
    store_thread_give(store->thread, &(struct store_job){.flush_waits = true});
    store_thread_wait(store->thread);
    CHECK(store_thread_take_back(store->thread, &result));
    return result.err;
}

enum err store_close(struct store *store)
{
    if (store == NULL) {
        return ERR_OK;
    }
    store_warm_end(store->warm);
    fetch_free(store->fetch);
    store_thread_begin_close(store->thread);
    store_thread_wait(store->thread);
    enum err err = take_back(store) ? ERR_OK : ERR_NO_SPACE;
    if (err == ERR_OK && !store->read_only) {
        err = write_rest(store);
    }
    store_thread_close(store->thread);
    store_free(store);
    return err;
}

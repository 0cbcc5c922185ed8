/* SPDX-License-Identifier: Apache-2.0
 *
 * The sizes of RocksDB's files, and compactions on request.
 *
 * A compaction moves the live values out of the oldest blob files, and deletes these files only at its end. The option
 * blob_garbage_collection_age_cutoff says which fraction of the files it takes. The fraction is 0 except during
 * database_compact, because a fixed fraction of a large store does not fit on a nearly full disk.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/array.h"
#include "common/base/disk.h"
#include "common/base/logging.h"
#include "server/store/database_internal.h"

#define BOTTOMMOST_FORCE_OPTIMIZED 3 /* BottommostLevelCompaction of RocksDB */

uint64_t database_bytes(const struct database *database, enum database_size size)
{
    static const char *const properties[] = {
        [DATABASE_MEMTABLES] = "rocksdb.cur-size-all-mem-tables",
        [DATABASE_TABLES] = "rocksdb.live-sst-files-size",
        [DATABASE_BLOBS] = "rocksdb.live-blob-file-size",
        [DATABASE_BLOB_GARBAGE] = "rocksdb.live-blob-file-garbage-size",
    };

    if (size == DATABASE_WRITTEN) {
        return atomic_load(&database->written_bytes);
    }
    return database_property(database, properties[size]);
}

uint64_t database_level0_tables(const struct database *database)
{
    char *text = rocksdb_property_value(database->db, "rocksdb.num-files-at-level0");
    uint64_t count = text != NULL ? strtoull(text, NULL, 10) : 0;

    rocksdb_free(text);
    return count;
}

/* ---- the oldest blob files ---- */

struct blob_file {
    uint64_t number;
    uint64_t bytes;
};

NAMED_ARRAY(blob_files, struct blob_file);

static int add_blob_file(void *arg, int dir_fd, const char *name)
{
    struct stat attr;

    if (!database_file_is(name, ".blob") || fstatat(dir_fd, name, &attr, 0) != 0) {
        return 0;
    }
    const struct blob_file file = {strtoull(name, NULL, 10), (uint64_t)attr.st_size};
    ARRAY_APPEND((struct blob_files *)arg, file);
    return 0;
}

static int compare_numbers(const void *a, const void *b)
{
    const struct blob_file *left = a;
    const struct blob_file *right = b;

    return (left->number > right->number) - (left->number < right->number);
}

/* Chooses the oldest blob files: one, and more while their size is within bytes_max. Returns their size. Sets
 * *out_fraction to their share of the number of files. */
static uint64_t choose_files(const char *dir, uint64_t bytes_max, double *out_fraction)
{
    struct blob_files list = {0};
    uint64_t bytes = 0;
    size_t taken = 0;

    if (disk_for_each(dir, add_blob_file, &list) == 0 && list.count != 0) {
        struct blob_file *files = list.items;
        size_t count = list.count;
        qsort(files, count, sizeof(*files), compare_numbers);
        while (taken < count && (taken == 0 || bytes + files[taken].bytes <= bytes_max)) {
            bytes += files[taken++].bytes;
        }
        /* RocksDB rounds the number of files down. */
        *out_fraction = taken == count ? 1 : ((double)taken + 0.5) / (double)count;
    }
    ARRAY_DONE(&list);
    return bytes;
}

/* ---- compacting ---- */

static void set_cutoff(struct database *database, double fraction)
{
    const char *key = "blob_garbage_collection_age_cutoff";
    char text[32];
    const char *value = text;
    char *error = NULL;

    (void)snprintf(text, sizeof(text), "%.9f", fraction);
    rocksdb_set_options(database->db, 1, &key, &value, &error);
    if (error != NULL) {
        log_warn("store", "reclaim_failed", "error=\"%s\" action=retry", error);
        rocksdb_free(error);
    }
}

uint64_t database_compact(struct database *database, uint64_t blob_bytes)
{
    rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
    double fraction = 0;
    uint64_t bytes = blob_bytes != 0 ? choose_files(database->dir, blob_bytes, &fraction) : 0;

    rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
    if (bytes != 0) {
        /* Values move only when the tables that refer to them are rewritten. */
        rocksdb_compactoptions_set_bottommost_level_compaction(options, BOTTOMMOST_FORCE_OPTIMIZED);
        set_cutoff(database, fraction);
    }
    /* The call reports no error. After a failure the garbage is still there, and the next write meets the cause. */
    rocksdb_compact_range_opt(database->db, options, NULL, 0, NULL, 0);
    if (bytes != 0) {
        set_cutoff(database, 0);
    }
    rocksdb_compactoptions_destroy(options);
    return bytes;
}

void database_stop_compacting(struct database *database)
{
    rocksdb_disable_manual_compaction(database->db);
}

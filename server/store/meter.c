/* SPDX-License-Identifier: Apache-2.0
 *
 * Measures the file system and the directories of the store and the log.
 *
 * Invariant: `lock` guards the fields below it, and is never held during I/O.
 */
#include "server/store/meter.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/disk.h"

/* A reopened store needs this much beside its rows: its reserve, and the next entries of the log. */
#define REOPEN_BYTES (3u * MIB)

#define SCAN_MS 1000u
#define SCAN_TIGHT_MS \
    50u /* on a nearly full disk, the replica must know soon whose files fill it */

struct meter {
    struct database *database; /* not owned */
    char *store_dir;
    char *log_dir; /* NULL: none */

    pthread_mutex_t lock;
    struct disk_use use;
    uint64_t scanned_ms;
    uint64_t scanned_usable; /* disk_use.usable of the newest scan alone */
};

/* Counts the length of a file, or its blocks if they are preallocated. A reserve is space that the tree cannot have. */
static int add_file(void *arg, int dir_fd, const char *name)
{
    uint64_t *bytes = arg;
    struct stat file;

    if (strcmp(name, "reserve") != 0 && fstatat(dir_fd, name, &file, 0) == 0) {
        *bytes += (uint64_t)MAX(file.st_size, file.st_blocks * S_BLKSIZE);
    }
    return 0;
}

static uint64_t dir_bytes(const char *dir)
{
    uint64_t bytes = 0;

    if (dir != NULL) {
        (void)disk_for_each(dir, add_file, &bytes);
    }
    return bytes;
}

/* True if a disk quota forbids a file of this size. statvfs does not show the quotas of users and groups. */
static bool exceeds_quota(const char *dir, uint64_t bytes)
{
    int fd = open(dir, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    int result = fd >= 0 ? fallocate(fd, 0, 0, (off_t)bytes) : -1;

    return disk_close(fd, result) != 0 && errno == EDQUOT;
}

void meter_renew(struct meter *meter, bool is_thorough)
{
    uint64_t now_ms = clock_monotonic_ms();
    struct statvfs disk;

    CHECK_OP(pthread_mutex_lock(&meter->lock), ==, 0);
    uint64_t interval_ms = disk_is_tight(&meter->use) ? SCAN_TIGHT_MS : SCAN_MS;
    bool scans = is_thorough || now_ms >= meter->scanned_ms + interval_ms;
    uint64_t needed = meter->use.needed;
    CHECK_OP(pthread_mutex_unlock(&meter->lock), ==, 0);

    /* A flush that ends between these steps is counted twice, which is the safe side. */
    uint64_t unflushed = database_bytes(meter->database, DATABASE_MEMTABLES);
    uint64_t tables = database_bytes(meter->database, DATABASE_TABLES);
    uint64_t blobs = database_bytes(meter->database, DATABASE_BLOBS);
    uint64_t level0_tables = database_level0_tables(meter->database);
    bool is_writing = database_is_working(meter->database);
    uint64_t store = scans ? dir_bytes(meter->store_dir) : 0;
    uint64_t log = scans ? dir_bytes(meter->log_dir) : 0;
    if (statvfs(meter->store_dir, &disk) != 0) {
        return; /* the old measurement is better than none */
    }
    uint64_t free_bytes = (uint64_t)disk.f_bavail * disk.f_frsize;
    if (needed != 0 && free_bytes >= needed && exceeds_quota(meter->store_dir, needed)) {
        free_bytes = 0;
    }

    CHECK_OP(pthread_mutex_lock(&meter->lock), ==, 0);
    struct disk_use *use = &meter->use;
    use->total = (uint64_t)disk.f_blocks * disk.f_frsize;
    use->free = free_bytes;
    use->is_blocked = needed != 0;
    use->is_writing = is_writing;
    use->unflushed = unflushed;
    use->tables = tables;
    use->blobs = blobs;
    use->level0_tables = level0_tables;
    if (scans) {
        /* A file that is being created or deleted can be missing both from the scan and from the free space. So the
         * usable space shrinks only when two scans agree. */
        uint64_t usable = use->free + store + log;
        use->usable = MAX(usable, meter->scanned_usable);
        use->store = store;
        use->log = log;
        meter->scanned_usable = usable;
        meter->scanned_ms = now_ms;
    }
    CHECK_OP(pthread_mutex_unlock(&meter->lock), ==, 0);
}

void meter_note_blocked(struct meter *meter, uint64_t waiting_bytes)
{
    uint64_t rows = database_bytes(meter->database, DATABASE_MEMTABLES) + waiting_bytes;

    CHECK_OP(pthread_mutex_lock(&meter->lock), ==, 0);
    /* One flush is enough, because the log can then be shortened by about as much. */
    meter->use.needed = MIN(rows, database_flush_bytes(meter->database)) + REOPEN_BYTES;
    CHECK_OP(pthread_mutex_unlock(&meter->lock), ==, 0);
    meter_renew(meter, /* is_thorough */ true);
}

struct meter *meter_new(const struct store_options *options, struct database *database)
{
    struct meter *meter = xmalloc(sizeof(*meter));

    *meter = (struct meter){
        .database = database,
        .store_dir = xstrdup(options->dir),
        .log_dir = options->log_dir != NULL ? xstrdup(options->log_dir) : NULL,
        .lock = PTHREAD_MUTEX_INITIALIZER,
    };
    meter_renew(meter, /* is_thorough */ true);
    return meter;
}

void meter_free(struct meter *meter)
{
    if (meter != NULL) {
        (void)pthread_mutex_destroy(&meter->lock);
        free(meter->store_dir);
        free(meter->log_dir);
        free(meter);
    }
}

struct disk_use meter_get(struct meter *meter)
{
    CHECK_OP(pthread_mutex_lock(&meter->lock), ==, 0);
    struct disk_use use = meter->use;
    CHECK_OP(pthread_mutex_unlock(&meter->lock), ==, 0);
    return use;
}

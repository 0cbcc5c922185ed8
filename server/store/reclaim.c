/* SPDX-License-Identifier: Apache-2.0
 *
 * RocksDB frees space only in a compaction, and compacts only while it is written to. So a store whose rows were
 * removed would keep its size. Reclaiming has two steps:
 *   1. Compact all tables. That drops the dead small rows, and every blob file that holds no live value. It needs space
 *      only for the live small rows.
 *   2. While the other blob files hold too much garbage, move the live values out of the oldest of them. Each round
 *      takes only as many files as fit into the free space.
 *
 * Invariant: the thread owns `request` and `found_live` while is_running is set, and the loop owns them otherwise.
 */
#include "server/store/reclaim.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/logging.h"
#include "common/host/thread.h"

#define FREE_PART 4u /* a round of step 2 uses this part of the free space */

struct reclaim {
    struct database *database; /* not owned */
    struct meter *meter;       /* not owned */
    pthread_t thread;
    bool has_thread; /* `thread` has not been joined */
    atomic_bool is_running;
    atomic_bool must_stop;
    struct reclaim_request request;
    uint64_t written_before; /* DATABASE_WRITTEN at the time of the request */
    uint64_t found_live;
    /* The result of the newest finished run; loop only. */
    uint64_t last_found_live;
    uint64_t last_expected_live;
};

/* Returns a lower bound of the live bytes at the time of the request. Valid right after step 1. */
static uint64_t find_live(const struct reclaim *reclaim)
{
    const struct database *database = reclaim->database;
    uint64_t files =
        database_bytes(database, DATABASE_TABLES) + database_bytes(database, DATABASE_BLOBS);
    uint64_t other = database_bytes(database, DATABASE_BLOB_GARBAGE) +
                     database_bytes(database, DATABASE_WRITTEN) - reclaim->written_before;

    return files > other ? files - other : 0;
}

static void move_live_values(struct reclaim *reclaim)
{
    /* One pass over all files finds all garbage of today. Later garbage is for the next run. */
    uint64_t left = database_bytes(reclaim->database, DATABASE_BLOBS);

    while (left > 0 && !atomic_load(&reclaim->must_stop) &&
           database_bytes(reclaim->database, DATABASE_BLOB_GARBAGE) >
               reclaim->request.garbage_max) {
        meter_renew(reclaim->meter, /* is_thorough */ true);
        const struct disk_use use = meter_get(reclaim->meter);
        uint64_t spare = use.free - MIN(use.free, use.unflushed + use.tables);
        uint64_t bytes = database_compact(reclaim->database, spare / FREE_PART);
        left = bytes != 0 && bytes < left ? left - bytes : 0;
    }
}

static void *run(void *arg)
{
    struct reclaim *reclaim = arg;

    (void)pthread_setname_np(pthread_self(), "reclaim");
    (void)database_compact(reclaim->database, /* blob_bytes */ 0);
    reclaim->found_live = find_live(reclaim);
    move_live_values(reclaim);
    meter_renew(reclaim->meter, /* is_thorough */ true);
    log_debug("store", "space_reclaimed", "store_bytes=%" PRIu64, meter_get(reclaim->meter).store);
    atomic_store(&reclaim->is_running, false);
    return NULL;
}

static void join(struct reclaim *reclaim)
{
    if (reclaim->has_thread) {
        CHECK_OP(pthread_join(reclaim->thread, NULL), ==, 0);
        reclaim->has_thread = false;
        reclaim->last_found_live = reclaim->found_live;
        reclaim->last_expected_live = reclaim->request.expected_live;
    }
}

struct reclaim *reclaim_new(struct database *database, struct meter *meter)
{
    struct reclaim *reclaim = xcalloc(1, sizeof(*reclaim));

    reclaim->database = database;
    reclaim->meter = meter;
    return reclaim;
}

void reclaim_free(struct reclaim *reclaim)
{
    if (reclaim != NULL && reclaim->has_thread) {
        atomic_store(&reclaim->must_stop, true);
        database_stop_compacting(reclaim->database);
        join(reclaim);
    }
    free(reclaim);
}

void reclaim_begin(struct reclaim *reclaim, const struct reclaim_request *request)
{
    if (atomic_load(&reclaim->is_running)) {
        return;
    }
    join(reclaim);
    reclaim->request = *request;
    reclaim->written_before = database_bytes(reclaim->database, DATABASE_WRITTEN);
    atomic_store(&reclaim->is_running, true);
    reclaim->has_thread = thread_start(run, reclaim, &reclaim->thread) == 0;
    if (!reclaim->has_thread) {
        log_warn("store", "reclaim_failed", "error=\"cannot start a thread\" action=retry");
        atomic_store(&reclaim->is_running, false);
    }
}

bool reclaim_is_running(const struct reclaim *reclaim)
{
    return atomic_load(&reclaim->is_running);
}

void reclaim_report(struct reclaim *reclaim, struct disk_use *use)
{
    use->is_reclaiming = atomic_load(&reclaim->is_running);
    if (!use->is_reclaiming) {
        join(reclaim);
    }
    use->found_live = reclaim->last_found_live;
    use->expected_live = reclaim->last_expected_live;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The thread that writes frozen overlays to RocksDB, so that a RocksDB stall never delays votes and heartbeats. It
 * runs one job at a time. Call the functions from the loop unless noted.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/omap.h"
#include "server/store/database.h"
#include "server/store/store.h"

struct store_thread;

/* The steps of a job, in order. */
struct store_job {
    const struct omap *map; /* NULL: none; written as one batch; not to change until taken back */
    bool flush;             /* begin a flush */
    const char *checkpoint; /* NULL: none; flush all and make a checkpoint in this folder */
};

struct store_result {
    bool is_written; /* false: nothing was written, because of a full disk or a stall at close */
    enum err checkpoint_err;
};

/* Starts the thread on an open database, which must outlive it. ERR_MEMORY, ERR_IO. */
enum err store_thread_open(const struct store_options *options, struct database *database,
                           struct store_thread **out);

/* From now on the thread neither calls `wake` nor waits for disk space. */
void store_thread_begin_close(struct store_thread *thread);

/* Ends the thread after its current job. Call store_thread_begin_close first. */
void store_thread_close(struct store_thread *thread);

/* Submits a job. No other job may be outstanding. */
void store_thread_give(struct store_thread *thread, const struct store_job *job);

/* True if a job was submitted and not yet taken back. */
bool store_thread_is_busy(const struct store_thread *thread);

/* True once for each job that is done. */
bool store_thread_take_back(struct store_thread *thread, struct store_result *out);

/* Waits until the submitted job is done. */
void store_thread_wait(struct store_thread *thread);

/* Frees the map on the store thread: freeing many small rows takes milliseconds. */
void store_thread_dispose(struct store_thread *thread, struct omap *map);

/* Any thread: the latest total and free bytes of the file system. */
void store_thread_disk_space(const struct store_thread *thread, uint64_t *out_total,
                             uint64_t *out_free);

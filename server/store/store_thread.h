/* SPDX-License-Identifier: Apache-2.0
 *
 * The thread that writes frozen overlays to RocksDB, so that a RocksDB stall never delays votes and heartbeats. It
 * runs one job at a time. Call the functions from the loop unless noted.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "server/store/database.h"
#include "server/store/meter.h"
#include "server/store/store.h"

struct store_thread;

/* The steps of a job, in order. */
struct store_job {
    /* A map to write, or NULL. It must not change until store_thread_take_back returns the job. */
    const struct row_map *map;
    bool flush;       /* begin a flush; later maps go to the next memtable meanwhile */
    bool flush_waits; /* flush, and wait for the end of that */
    /* If not NULL, flush everything and create a checkpoint in this directory. */
    const char *checkpoint;
};

struct store_result {
    bool is_written; /* false if the store closed while a full disk or a stall blocked the write */
    enum err err;    /* of the first step that has failed */
};

/* Starts the thread on an open database. The thread also keeps the meter current. Both must outlive the thread.
 * Fails with ERR_MEMORY if the system has no thread left. */
enum err store_thread_open(const struct store_options *options, struct database *database,
                           struct meter *meter, struct store_thread **out);

/* From now on the thread neither calls `wake` nor keeps a job that a full disk has blocked. */
void store_thread_begin_close(struct store_thread *thread);

/* Ends the thread after its current job. Call store_thread_begin_close first. */
void store_thread_close(struct store_thread *thread);

/* Submits a job. The previous job must have been taken back. */
void store_thread_give(struct store_thread *thread, const struct store_job *job);

/* True if a job was submitted and not yet taken back. */
bool store_thread_is_busy(const struct store_thread *thread);

/* Collects the result of a finished job. Returns true exactly once for each job. */
bool store_thread_take_back(struct store_thread *thread, struct store_result *out);

/* Waits until the submitted job is done. */
void store_thread_wait(struct store_thread *thread);

/* Frees the map on the store thread: freeing many small rows takes milliseconds. */
void store_thread_dispose(struct store_thread *thread, struct row_map *map);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The store thread. It writes a frozen overlay to RocksDB and wakes the loop, whose store_poll takes the overlay
 * back.
 *
 *            give (loop)          written (thread)
 *     IDLE -------------> GIVEN -------------------> DONE
 *       ^                                             |
 *       +---------------------------------------------+
 *                      take_back (loop)
 *
 * IDLE: the thread uses no map. GIVEN: the thread reads the map, which must not change. DONE: the map's rows are in
 * RocksDB, unless the thread gave up at close.
 *
 * After a stall, the thread retries the same job, because later rows must not reach RocksDB before earlier ones. A full
 * disk blocks the store for good: the job stays GIVEN until the store closes. Nothing is at risk, because the log has
 * all entries.
 *
 * Invariants:
 *   1. `lock` guards all fields below it; `busy` belongs to the loop.
 *   2. At most one job is outstanding, and at most one map waits to be freed.
 *   3. `wake` is called without the lock, after the job is DONE, and never after a close began.
 */
#include "server/store/store_thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/base/logging.h"
#include "common/host/thread.h"

/* Interval for measuring the disk while nothing is written. The shorter one applies on a nearly full disk, where writes
 * may be waiting for space. */
#define MEASURE_MS       1000
#define MEASURE_TIGHT_MS 50

/* The pause before a stalled write is retried. RocksDB slows writes down to a rate, and charges a refused write to that
 * budget too. Early retries would therefore turn the slowdown into a stop. So the first pause is the time that the
 * batch takes at RocksDB's initial rate. The pauses then double, because RocksDB may have lowered the rate. */
#define STALL_BYTES_PER_MS (16u * KIB)
#define STALL_PAUSE_MS_MIN 10u
#define STALL_PAUSE_MS_MAX 10000u
/* After this time, a write stall is logged. From then on, store_close does not wait for the stall to end. */
#define STALL_LONG_MS 10000u

enum job_state {
    JOB_IDLE,
    JOB_GIVEN,
    JOB_DONE,
};

struct store_thread {
    struct database *database; /* not owned */
    void (*wake)(void *arg);
    void *wake_arg;
    struct meter *meter; /* not owned */
    bool busy;
    pthread_t thread;
    bool is_blocked; /* store thread only */

    pthread_mutex_t lock;
    /* signaled when a field below changes; the loop and the store thread can both wait on it */
    pthread_cond_t changed;
    enum job_state state;
    struct store_job job;
    struct store_result result;
    struct row_map *garbage; /* owned; a map that the store thread should free */
    bool closing;            /* do not call `wake` and give up a blocked job */
    bool ending;             /* the thread must end */
};

static void lock(struct store_thread *thread)
{
    CHECK_OP(pthread_mutex_lock(&thread->lock), ==, 0);
}

static void unlock(struct store_thread *thread)
{
    CHECK_OP(pthread_mutex_unlock(&thread->lock), ==, 0);
}

/* Wakes the other side after a change, and unlocks. */
static void signal_and_unlock(struct store_thread *thread)
{
    (void)pthread_cond_broadcast(&thread->changed);
    unlock(thread);
}

/* Returns the monotonic time `ms` milliseconds from now. */
static struct timespec time_after(long ms)
{
    struct timespec time;

    CHECK_OP(clock_gettime(CLOCK_MONOTONIC, &time), ==, 0);
    time.tv_sec += (time.tv_nsec / 1000000 + ms) / 1000;
    time.tv_nsec = (time.tv_nsec / 1000000 + ms) % 1000 * 1000000 + time.tv_nsec % 1000000;
    return time;
}

/* Sleeps until a field changes or the measurements of the disk are stale. The caller holds the lock. */
static void wait_for_change(struct store_thread *thread)
{
    const struct disk_use use = meter_get(thread->meter);
    struct timespec until = time_after(disk_is_tight(&use) ? MEASURE_TIGHT_MS : MEASURE_MS);
    int code = pthread_cond_clockwait(&thread->changed, &thread->lock, CLOCK_MONOTONIC, &until);

    CHECK(code == 0 || code == ETIMEDOUT);
}

/* Ends all writing. `map` is the map that RocksDB has refused, or NULL. */
static void block(struct store_thread *thread, const struct row_map *map)
{
    if (thread->is_blocked) {
        return;
    }
    thread->is_blocked = true;
    if (!database_is_damaged(thread->database)) {
        log_warn("store", "disk_full", "action=\"is reopened when there is space\"");
    }
    meter_note_blocked(thread->meter, map != NULL ? row_map_bytes(map) : 0);
}

/* Only measures the disk from now on. */
static void wait_for_close(struct store_thread *thread)
{
    lock(thread);
    while (!thread->closing) {
        wait_for_change(thread);
        unlock(thread);
        meter_renew(thread->meter, /* is_thorough */ false);
        lock(thread);
    }
    unlock(thread);
}

/* Sleeps for pause_ms, or until RocksDB accepts writes at full speed. Returns the time slept. */
static uint64_t wait_out_stall(struct store_thread *thread, uint64_t waited_ms, uint64_t pause_ms)
{
    static const struct timespec step = {.tv_nsec = STALL_PAUSE_MS_MIN * 1000000L};
    uint64_t slept_ms = 0;

    do {
        (void)nanosleep(&step, NULL);
        meter_renew(thread->meter, /* is_thorough */ false);
        slept_ms += STALL_PAUSE_MS_MIN;
        if (waited_ms + slept_ms == STALL_LONG_MS) {
            log_warn("store", "write_stalled",
                     "reason=\"RocksDB is behind with flushes or compactions\" action=retry");
        }
    } while (slept_ms < pause_ms && database_is_stalled(thread->database));
    return slept_ms;
}

struct stall {
    uint64_t waited_ms;
    uint64_t pause_ms; /* before the next attempt */
};

/* Called after a step has ended with `err`. If RocksDB has stalled it, waits and returns true. Returns false for any
 * other outcome, and after a long stall once the store is closing. */
static bool try_after_stall(struct store_thread *thread, enum err err, struct stall *stall)
{
    if (err != ERR_BUSY) {
        return false;
    }
    lock(thread);
    bool gives_up = thread->closing && stall->waited_ms >= STALL_LONG_MS;
    unlock(thread);
    if (gives_up) {
        return false;
    }
    stall->waited_ms += wait_out_stall(thread, stall->waited_ms, stall->pause_ms);
    stall->pause_ms = MIN(2 * stall->pause_ms, STALL_PAUSE_MS_MAX);
    return true;
}

/* Writes the map, and retries while RocksDB stalls. Can fail with ERR_NO_SPACE. Fails with ERR_BUSY only if the store
 * is closing. */
static enum err write_map(struct store_thread *thread, const struct row_map *map)
{
    struct stall stall = {.pause_ms =
                              MAX(row_map_bytes(map) / STALL_BYTES_PER_MS, STALL_PAUSE_MS_MIN)};
    enum err err = ERR_OK;

    do {
        err = database_write(thread->database, map);
    } while (try_after_stall(thread, err, &stall));
    return err;
}

/* Like write_map, for a flush. */
static enum err flush(struct store_thread *thread, bool wait)
{
    struct stall stall = {.pause_ms = STALL_PAUSE_MS_MIN};
    enum err err = ERR_OK;

    do {
        err = database_flush(thread->database, wait);
    } while (try_after_stall(thread, err, &stall));
    return err;
}

/* Runs the job without holding the lock. That is safe because the map does not change while the state is JOB_GIVEN. */
static struct store_result do_job(struct store_thread *thread, const struct store_job *job)
{
    bool wait = job->flush_waits || job->checkpoint != NULL;
    enum err err = thread->is_blocked ? ERR_NO_SPACE : ERR_OK;

    if (err == ERR_OK && job->map != NULL) {
        err = write_map(thread, job->map);
    }
    struct store_result result = {.is_written = err == ERR_OK};
    if (err == ERR_OK && (job->flush || wait)) {
        err = flush(thread, wait);
    }
    if (err == ERR_NO_SPACE) {
        block(thread, result.is_written ? NULL : job->map);
        wait_for_close(thread);
    }
    if (err == ERR_OK && job->checkpoint != NULL) {
        err = database_checkpoint(thread->database, job->checkpoint);
    }
    result.err = err;
    return result;
}

/* Reports the job as done. */
static void end_job(struct store_thread *thread, struct store_result result)
{
    lock(thread);
    CHECK_OP(thread->state, ==, JOB_GIVEN);
    thread->state = JOB_DONE;
    thread->result = result;
    bool wake = thread->wake != NULL && !thread->closing;
    signal_and_unlock(thread);
    if (wake) {
        thread->wake(thread->wake_arg);
    }
}

static void *run(void *arg)
{
    struct store_thread *thread = arg;

    (void)pthread_setname_np(pthread_self(), "store");
    for (bool continues = true; continues;) {
        lock(thread);
        if (thread->state != JOB_GIVEN && thread->garbage == NULL && !thread->ending) {
            wait_for_change(thread);
        }
        bool has_job = thread->state == JOB_GIVEN;
        struct store_job job = thread->job;
        struct row_map *garbage = thread->garbage;
        thread->garbage = NULL;
        bool is_open = !thread->closing;
        continues = has_job || !thread->ending;
        unlock(thread);

        if (has_job) {
            struct store_result result = do_job(thread, &job);
            meter_renew(thread->meter, /* is_thorough */ false);
            end_job(thread, result);
        } else if (is_open && !thread->is_blocked && database_is_blocked(thread->database)) {
            block(thread, /* map */ NULL);
        } else {
            meter_renew(thread->meter, /* is_thorough */ false);
        }
        row_map_free(garbage);
    }
    return NULL;
}

static void thread_free(struct store_thread *thread)
{
    (void)pthread_cond_destroy(&thread->changed);
    (void)pthread_mutex_destroy(&thread->lock);
    row_map_free(thread->garbage);
    free(thread);
}

enum err store_thread_open(const struct store_options *options, struct database *database,
                           struct meter *meter, struct store_thread **out)
{
    struct store_thread *thread = xmalloc(sizeof(*thread));

    *out = NULL;
    *thread = (struct store_thread){
        .database = database,
        .meter = meter,
        .wake = options->wake,
        .wake_arg = options->wake_arg,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .changed = PTHREAD_COND_INITIALIZER,
    };
    if (thread_start(run, thread, &thread->thread) != 0) {
        thread_free(thread);
        return ERR_MEMORY;
    }
    *out = thread;
    return ERR_OK;
}

void store_thread_begin_close(struct store_thread *thread)
{
    lock(thread);
    thread->closing = true;
    signal_and_unlock(thread);
}

void store_thread_close(struct store_thread *thread)
{
    lock(thread);
    CHECK(thread->closing);
    thread->ending = true;
    signal_and_unlock(thread);
    CHECK_OP(pthread_join(thread->thread, NULL), ==, 0);
    thread_free(thread);
}

void store_thread_give(struct store_thread *thread, const struct store_job *job)
{
    CHECK(!thread->busy);
    thread->busy = true;
    lock(thread);
    CHECK_OP(thread->state, ==, JOB_IDLE);
    thread->state = JOB_GIVEN;
    thread->job = *job;
    signal_and_unlock(thread);
}

bool store_thread_is_busy(const struct store_thread *thread)
{
    return thread->busy;
}

bool store_thread_take_back(struct store_thread *thread, struct store_result *out)
{
    if (!thread->busy) {
        return false;
    }
    lock(thread);
    bool done = thread->state == JOB_DONE;
    if (done) {
        thread->state = JOB_IDLE;
        thread->job = (struct store_job){.map = NULL};
        *out = thread->result;
        thread->busy = false;
    }
    unlock(thread);
    return done;
}

void store_thread_wait(struct store_thread *thread)
{
    lock(thread);
    while (thread->state == JOB_GIVEN) {
        CHECK_OP(pthread_cond_wait(&thread->changed, &thread->lock), ==, 0);
    }
    unlock(thread);
}

void store_thread_dispose(struct store_thread *thread, struct row_map *map)
{
    lock(thread);
    /* If the thread has not freed the previous map yet, free that map here. */
    struct row_map *left_over = thread->garbage;
    thread->garbage = map;
    signal_and_unlock(thread);
    row_map_free(left_over);
}

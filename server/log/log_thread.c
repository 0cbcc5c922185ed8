/* SPDX-License-Identifier: Apache-2.0
 *
 * The log on a thread of its own, so that the loop never waits for a disk. The loop submits work and polls for
 * completions. The thread takes all waiting work as one batch, which is usually one group and one fdatasync. While a
 * batch is being synced, the work for the next one accumulates.
 *
 *     loop: submit -> waiting -> (thread: takes a batch, writes, syncs) -> done -> poll: loop
 *
 * Invariants:
 *   1. Work is done and reported in the order of submission.
 *   2. Only the loop takes and releases references to entries, because the counts are not atomic. The thread reads an
 *      entry while the loop holds a reference.
 *   3. A batch is reported as a whole, after all of it is durable. Within a batch, the newest {term, vote} is written
 *      first, then any record of lost entries, then at most one truncation, then the entries. A crash between these
 *      steps is harmless, because no message that depends on the batch has been sent yet.
 *   4. A failed write is never reported, because it ends the process. The exception is a full disk, which blocks the
 *      batch and all later ones. Old segments are still removed meanwhile, because that makes room.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/queue.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/logging.h"
#include "common/host/thread.h"
#include "server/log/log_internal.h"

#define RETRY_MS       200  /* interval between attempts while the disk is full */
#define SPACE_CHECK_MS 1000 /* interval between checks of the free space while idle */
/* Between batches, the free space is checked after this time or this many bytes, whichever comes first. */
#define SPACE_BUSY_MS    50
#define SPACE_BUSY_BYTES (256u * KIB)
#define END_SYNC_MS      1000  /* minimum interval between syncs of the file `end` */
#define END_SYNC_MS_MAX  60000 /* maximum interval */
#define END_SYNC_PART    10 /* a slow disk spends at most about 1/10 of its time on these syncs */
/* After a batch the thread looks this often whether the entries were committed, for at most COMMIT_WAIT_MS. If the loop
 * woke the thread for that, each write would cost one more switch of threads. Usually the next batch comes sooner,
 * and records the commit index at no cost. */
#define COMMIT_CHECK_MS 10
#define COMMIT_WAIT_MS  200

struct job {
    STAILQ_ENTRY(job) link;
    struct log_save save;
    size_t bytes;
    struct raft_entry *entries[];
};

STAILQ_HEAD(job_queue, job);

struct log_thread {
    struct log *log;
    void (*wake)(void *arg);
    void *arg;
    pthread_t thread;
    struct buffer entries; /* log thread only: pointers to the entries of the batch */
    uint64_t end_due_us;
    uint64_t space_due_us;         /* log thread only: when the free space is checked next */
    size_t unchecked_bytes;        /* log thread only: appended since the last check */
    uint64_t batch_us;             /* log thread only: when the last batch was done */
    _Atomic uint64_t commit_index; /* argument of the last log_thread_commit */

    pthread_mutex_t lock; /* guards the following fields */
    /* signaled when a job is queued, or when compact_index or `stop` is set */
    pthread_cond_t has_work;
    struct job_queue waiting;
    struct job_queue done;
    struct job_queue dropped; /* jobs abandoned at shutdown because the disk was full */
    bool stop;
    uint64_t compact_index; /* argument of the pending log_compact, or 0 */
    struct log_saved stats; /* results that belong to no job; the next poll returns them */
    bool has_stats;         /* `stats` has changed */
    uint64_t busy_since_us; /* start of the running write or sync, or 0 if there is none */
};

static uint64_t now_us(void)
{
    return clock_monotonic_ns() / 1000;
}

static void queue_free(struct job_queue *queue)
{
    while (!STAILQ_EMPTY(queue)) {
        struct job *job = STAILQ_FIRST(queue);
        STAILQ_REMOVE_HEAD(queue, link);
        for (size_t i = 0; i < job->save.entry_count; i++) {
            raft_entry_unref(job->entries[i]);
        }
        free(job);
    }
}

/* ---- on the log thread ---- */

static const struct log_save no_save;

/* The jobs of a batch and their merged work. */
struct batch {
    struct job_queue jobs;
    struct log_save save;
};

/* Ends the process after a failed write. The state of the disk is unknown, and a retry could falsely report success. */
static _Noreturn void give_up(struct log_thread *thread, const struct log_save *save,
                              const char *doing, enum err err)
{
    char text[LOG_TEXT_BYTES];

    log_failure_text(&thread->log->disk.failure, text);
    log_error("log", "write_failed",
              "folder=\"%s\" doing=\"%s\" err=%s reason=\"%s\" term=%" PRIu64
              " truncate_index=%" PRIu64 " entries=%zu action=exit",
              thread->log->dir, doing, err_name(err), text, save->term, save->truncate_index,
              save->entry_count);
    _exit(1);
}

/* True if the job can be added to the batch. In a batch, a truncation must come before all entries, and the entries
 * must fit into one group. An empty batch accepts any job, even one that is too large for a group. */
static bool fits(const struct batch *batch, size_t batch_bytes, const struct job *job)
{
    if (STAILQ_EMPTY(&batch->jobs)) {
        return true;
    }
    if (job->save.truncate && (batch->save.truncate || batch->save.entry_count > 0)) {
        return false;
    }
    return job->bytes <= LOG_GROUP_BYTES_MAX && batch_bytes <= LOG_GROUP_BYTES_MAX - job->bytes;
}

/* Takes as many jobs as fit one batch. The caller holds the lock. */
static void take_batch(struct log_thread *thread, struct batch *out)
{
    size_t bytes = LOG_GROUP_FRAME_BYTES;
    struct job *job = NULL;

    *out = (struct batch){.save = {.save_term = false}};
    STAILQ_INIT(&out->jobs);
    while ((job = STAILQ_FIRST(&thread->waiting)) != NULL && fits(out, bytes, job)) {
        STAILQ_REMOVE_HEAD(&thread->waiting, link);
        STAILQ_INSERT_TAIL(&out->jobs, job, link);
        bytes += job->bytes;
        thread->unchecked_bytes += job->bytes;
        out->save.entry_count += job->save.entry_count;
        if (job->save.save_term) {
            out->save.save_term = true;
            out->save.term = job->save.term;
            out->save.vote = job->save.vote;
        }
        if (job->save.lost_index != 0) {
            out->save.lost_index = job->save.lost_index;
            out->save.lost_term = job->save.lost_term;
        }
        if (job->save.truncate) {
            out->save.truncate = true;
            out->save.truncate_index = job->save.truncate_index;
        }
    }
}

/* Collects the entries of all jobs in one array. */
static void gather(struct log_thread *thread, struct batch *batch)
{
    const size_t pointer_bytes = sizeof(struct raft_entry *);

    buffer_clear(&thread->entries);
    for (struct job *job = STAILQ_FIRST(&batch->jobs); job != NULL; job = STAILQ_NEXT(job, link)) {
        buffer_append(&thread->entries, job->entries, job->save.entry_count * pointer_bytes);
    }
    CHECK_OP(thread->entries.len / pointer_bytes, ==, batch->save.entry_count);
    batch->save.entries = (void *)thread->entries.data;
}

/* Waits for work until `until_us`. The caller holds the lock. */
static void wait_until(struct log_thread *thread, uint64_t until_us)
{
    struct timespec until = {.tv_sec = (time_t)(until_us / 1000000),
                             .tv_nsec = (long)(until_us % 1000000 * 1000)};
    int code = pthread_cond_clockwait(&thread->has_work, &thread->lock, CLOCK_MONOTONIC, &until);

    CHECK(code == 0 || code == ETIMEDOUT);
}

static void report_low_space(struct log_thread *thread, bool low)
{
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    bool has_changed = thread->stats.low_space != low;
    thread->stats.low_space = low;
    thread->has_stats = thread->has_stats || has_changed;
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    if (has_changed) {
        logging_write(low ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, "log",
                      low ? "space_is_low" : "space_is_enough", "folder=\"%s\"", thread->log->dir);
        thread->wake(thread->arg);
    }
}

static void check_space(struct log_thread *thread)
{
    bool low = false;

    if (now_us() < thread->space_due_us && thread->unchecked_bytes < SPACE_BUSY_BYTES &&
        !thread->log->low_space) {
        return;
    }
    thread->space_due_us = now_us() + SPACE_BUSY_MS * 1000;
    thread->unchecked_bytes = 0;
    enum err err = log_check_space(thread->log, &low);
    if (err != ERR_OK) {
        give_up(thread, &no_save, "checking free space", err);
    }
    report_low_space(thread, low);
}

/* Records the duration of the write or sync that has just ended. The caller holds the lock. */
static void end_busy_time(struct log_thread *thread)
{
    uint64_t us = now_us() - thread->busy_since_us;

    thread->busy_since_us = 0;
    thread->stats.sync_us_max = MAX(thread->stats.sync_us_max, us);
}

static void save_commit(struct log_thread *thread)
{
    enum err err = log_save_commit(thread->log, atomic_load(&thread->commit_index));

    if (err != ERR_OK) {
        give_up(thread, &no_save, "recording the commit index", err);
    }
}

/* Sets the next sync of the file `end`, after a sync that began at `begin_us`. */
static void postpone_end(struct log_thread *thread, uint64_t begin_us)
{
    uint64_t took_us = MIN(now_us() - begin_us, END_SYNC_MS_MAX * 1000 / END_SYNC_PART);

    thread->end_due_us = now_us() + MAX(END_SYNC_MS * 1000, took_us * END_SYNC_PART);
}

static void sync_end(struct log_thread *thread)
{
    uint64_t begin_us = now_us();

    if (begin_us < thread->end_due_us) {
        return;
    }
    /* Count this time toward sync_us_max, because a disk that stalls here delays the next batch. */
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    thread->busy_since_us = now_us();
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    enum err err = log_sync_end(thread->log);
    if (err != ERR_OK) {
        give_up(thread, &no_save, "syncing the end record", err);
    }
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    end_busy_time(thread);
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    postpone_end(thread, begin_us);
}

/* Removes old segments if the loop has asked for it. */
static void compact(struct log_thread *thread)
{
    struct log *log = thread->log;

    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    uint64_t index = thread->compact_index;
    thread->compact_index = 0;
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    if (index <= log->before.index + 1) {
        return;
    }
    uint64_t before = log->before.index;
    enum err err = log_compact(log, index);
    if (err != ERR_OK && err != ERR_NO_SPACE) {
        give_up(thread, &no_save, "removing old segments", err);
    }
    if (log->before.index == before) {
        return;
    }
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    thread->stats.compacted = true;
    thread->stats.first_index = log->before.index + 1;
    thread->stats.before_term = log->before.term;
    thread->has_stats = true;
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    thread->wake(thread->arg);
}

/* Waits RETRY_MS on a full disk. False if the thread must stop. */
static bool wait_for_space(struct log_thread *thread)
{
    uint64_t until_us = now_us() + RETRY_MS * 1000;

    report_low_space(thread, true);
    thread->space_due_us = 0;
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    while (!thread->stop && thread->compact_index == 0 && now_us() < until_us) {
        wait_until(thread, until_us);
    }
    bool continues = !thread->stop;
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    compact(thread);
    return continues;
}

static enum err append_rest(struct log *log, const struct log_save *save)
{
    uint64_t done = log->last.index + 1 - save->entries[0]->index;

    CHECK_OP(done, <, save->entry_count);
    return log_append(log, save->entries + done, save->entry_count - (size_t)done);
}

/* True if a write that ended with `err` should be repeated. Waits for disk space before it returns true. Any error
 * except a full disk ends the process. */
static bool must_retry(struct log_thread *thread, const struct log_save *save, const char *doing,
                       enum err err)
{
    if (err != ERR_OK && err != ERR_NO_SPACE) {
        give_up(thread, save, doing, err);
    }
    return err == ERR_NO_SPACE && wait_for_space(thread);
}

/* Writes one batch. Returns false if a stop request arrived while a full disk blocked the batch. */
static bool write_batch(struct log_thread *thread, const struct log_save *save)
{
    enum err err = ERR_OK;

    if (save->save_term) {
        do {
            err = log_save_term(thread->log, save->term, save->vote);
        } while (must_retry(thread, save, "saving term and vote", err));
    }
    if (err == ERR_OK && save->lost_index != 0) {
        do {
            err = log_save_end(thread->log, save->lost_index, save->lost_term);
        } while (must_retry(thread, save, "recording lost entries", err));
    }
    if (err == ERR_OK && save->truncate) {
        do {
            err = log_truncate(thread->log, save->truncate_index);
        } while (must_retry(thread, save, "truncating", err));
    }
    if (err == ERR_OK && save->entry_count > 0) {
        do {
            err = append_rest(thread->log, save);
        } while (must_retry(thread, save, "appending", err));
    }
    return err == ERR_OK;
}

/* Sleeps until there is something to do, at most SPACE_CHECK_MS. The caller holds the lock. */
static void wait_for_work(struct log_thread *thread)
{
    bool awaits_commit = thread->log->end_commit_index < thread->log->last.index &&
                         now_us() - thread->batch_us < COMMIT_WAIT_MS * 1000;
    uint64_t until_us = now_us() + (awaits_commit ? COMMIT_CHECK_MS * 1000 : SPACE_CHECK_MS * 1000);

    while (STAILQ_EMPTY(&thread->waiting) && !thread->stop && thread->compact_index == 0 &&
           now_us() < until_us) {
        wait_until(thread, until_us);
    }
}

/* Writes one batch and reports it to the loop. Returns false if a stop request arrived while a full disk blocked the
 * batch. */
static bool do_batch(struct log_thread *thread, struct batch *batch)
{
    gather(thread, batch);
    uint64_t begin_us = now_us();
    bool is_done = write_batch(thread, &batch->save);

    if (batch->save.save_term) {
        /* Leases run out during an election, so the file `end` must not delay the new leader's first entries. */
        postpone_end(thread, begin_us);
    }
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    end_busy_time(thread);
    struct job_queue *queue = is_done ? &thread->done : &thread->dropped;
    STAILQ_CONCAT(queue, &batch->jobs);
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    if (is_done) {
        thread->wake(thread->arg);
    }
    return is_done;
}

static void *run(void *arg)
{
    struct log_thread *thread = arg;
    bool continues = true;

    while (continues) {
        struct batch batch;

        check_space(thread);
        CHECK(pthread_mutex_lock(&thread->lock) == 0);
        wait_for_work(thread);
        take_batch(thread, &batch);
        bool has_batch = !STAILQ_EMPTY(&batch.jobs);
        thread->busy_since_us = has_batch ? now_us() : 0;
        continues = has_batch || !thread->stop;
        CHECK(pthread_mutex_unlock(&thread->lock) == 0);
        if (has_batch) {
            /* The batch writes the file `end` anyway. */
            thread->log->commit_index =
                MAX(thread->log->commit_index, atomic_load(&thread->commit_index));
            continues = do_batch(thread, &batch);
            thread->batch_us = now_us();
        } else {
            save_commit(thread);
        }
        compact(thread);
        sync_end(thread);
    }
    return NULL;
}

/* ---- on the loop ---- */

static void thread_free(struct log_thread *thread)
{
    queue_free(&thread->waiting);
    queue_free(&thread->done);
    queue_free(&thread->dropped);
    CHECK(pthread_cond_destroy(&thread->has_work) == 0);
    CHECK(pthread_mutex_destroy(&thread->lock) == 0);
    buffer_done(&thread->entries);
    free(thread);
}

enum err log_thread_start(struct log *log, void (*wake)(void *arg), void *arg,
                          struct log_thread **out)
{
    struct log_thread *thread = xmalloc(sizeof(*thread));

    *thread = (struct log_thread){
        .log = log,
        .wake = wake,
        .arg = arg,
        .lock = PTHREAD_MUTEX_INITIALIZER,
        .has_work = PTHREAD_COND_INITIALIZER,
        .waiting = STAILQ_HEAD_INITIALIZER(thread->waiting),
        .done = STAILQ_HEAD_INITIALIZER(thread->done),
        .dropped = STAILQ_HEAD_INITIALIZER(thread->dropped),
    };
    if (thread_start(run, thread, &thread->thread) != 0) {
        thread_free(thread);
        return ERR_MEMORY;
    }
    *out = thread;
    return ERR_OK;
}

void log_thread_submit(struct log_thread *thread, const struct log_save *save)
{
    size_t bytes = sizeof(struct job) + save->entry_count * sizeof(struct raft_entry *);
    struct job *job = xmalloc(bytes);

    *job = (struct job){.save = *save};
    for (size_t i = 0; i < save->entry_count; i++) {
        job->entries[i] = raft_entry_ref(save->entries[i]);
        job->bytes += LOG_ENTRY_HEADER_BYTES + save->entries[i]->len;
    }
    job->save.entries = job->entries;
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    CHECK(!thread->stop);
    STAILQ_INSERT_TAIL(&thread->waiting, job, link);
    CHECK(pthread_cond_signal(&thread->has_work) == 0);
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
}

void log_thread_compact(struct log_thread *thread, uint64_t index)
{
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    thread->compact_index = MAX(thread->compact_index, index);
    CHECK(pthread_cond_signal(&thread->has_work) == 0);
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
}

void log_thread_commit(struct log_thread *thread, uint64_t index)
{
    atomic_store(&thread->commit_index, index);
}

bool log_thread_poll(struct log_thread *thread, struct log_saved *out)
{
    struct job_queue done = STAILQ_HEAD_INITIALIZER(done);

    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    STAILQ_CONCAT(&done, &thread->done);
    *out = thread->stats;
    bool has_changed = thread->has_stats;
    if (thread->busy_since_us != 0 && now_us() - thread->busy_since_us > out->sync_us_max) {
        out->sync_us_max = now_us() - thread->busy_since_us;
    }
    thread->stats = (struct log_saved){.low_space = out->low_space};
    thread->has_stats = false;
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    for (struct job *job = STAILQ_FIRST(&done); job != NULL; job = STAILQ_NEXT(job, link)) {
        if (job->save.save_term) {
            out->term_saved = true;
            out->term = job->save.term;
        }
        if (job->save.entry_count > 0) {
            out->log_saved = true;
            out->index = job->entries[job->save.entry_count - 1]->index;
            out->entry_term = job->entries[job->save.entry_count - 1]->term;
        }
    }
    queue_free(&done);
    return has_changed || out->term_saved || out->log_saved;
}

void log_thread_stop(struct log_thread *thread)
{
    CHECK(pthread_mutex_lock(&thread->lock) == 0);
    thread->stop = true;
    CHECK(pthread_cond_signal(&thread->has_work) == 0);
    CHECK(pthread_mutex_unlock(&thread->lock) == 0);
    CHECK(pthread_join(thread->thread, /* result */ NULL) == 0);
    thread_free(thread);
}

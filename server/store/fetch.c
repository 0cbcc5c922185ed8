/* SPDX-License-Identifier: Apache-2.0
 *
 * Prefetches rows that are only on disk. The states of a request:
 *
 *     FREE --fetch_row--> WANTED --a thread takes it--> READING --done--> READ --fetch_row, or slot reused--> FREE
 *
 * A read only fills RocksDB's cache and the page cache. The value is not kept, because it may change before the
 * loop asks again.
 *
 * Workers take reads only for 10 s after one has had to wait for the disk. A native request waits for its rows for at most
 * 10 s, and the loop then reads them itself. A ZooKeeper client's request waits without a limit, and so do its later ones.
 * The loop always does the reads for applying an entry, all but the first 400 names of a listing, the names of hard links,
 * lock queries, and data above 1 MiB for a ZooKeeper client.
 */
#include "server/store/fetch.h"

#include <pthread.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "common/host/thread.h"

#define THREADS   4u /* concurrent disk reads */
#define KEY_BYTES 512u

enum state {
    FREE,
    WANTED,
    READING,
    READ,
};

struct request {
    enum state state;
    uint64_t number; /* the order of the requests */
    size_t key_len;
    size_t prefix_len; /* 0: one row */
    uint8_t key[KEY_BYTES];
};

struct fetch {
    struct database *database;
    void (*wake)(void *arg);
    void *wake_arg;
    pthread_t threads[THREADS];
    size_t thread_count; /* loop only */

    pthread_mutex_t lock; /* guards the following fields */
    pthread_cond_t changed;
    struct request rows[ROWS_FETCHED_MAX];
    uint64_t last_number;
    bool ending;
};

/* Returns the oldest request in this state. */
static struct request *find_state(struct fetch *fetch, enum state state)
{
    struct request *first = NULL;

    for (size_t i = 0; i < ROWS_FETCHED_MAX; i++) {
        struct request *row = &fetch->rows[i];
        if (row->state == state && (first == NULL || row->number < first->number)) {
            first = row;
        }
    }
    return first;
}

static void *run(void *arg)
{
    struct fetch *fetch = arg;
    struct buffer value = {0};

    (void)pthread_setname_np(pthread_self(), "fetch");
    CHECK_OP(pthread_mutex_lock(&fetch->lock), ==, 0);
    while (!fetch->ending) {
        struct request *row = find_state(fetch, WANTED);
        if (row == NULL) {
            CHECK_OP(pthread_cond_wait(&fetch->changed, &fetch->lock), ==, 0);
            continue;
        }
        row->state = READING;
        CHECK_OP(pthread_mutex_unlock(&fetch->lock), ==, 0);
        buffer_clear(&value);
        if (row->prefix_len != 0) {
            (void)database_read_page(fetch->database, row->key, row->key_len, row->prefix_len,
                                     /* only_checks */ false);
        } else {
            (void)database_get(fetch->database, row->key, row->key_len, &value);
        }
        CHECK_OP(pthread_mutex_lock(&fetch->lock), ==, 0);
        row->state = READ;
        if (!fetch->ending) {
            fetch->wake(fetch->wake_arg);
        }
    }
    CHECK_OP(pthread_mutex_unlock(&fetch->lock), ==, 0);
    buffer_done(&value);
    return NULL;
}

struct fetch *fetch_new(struct database *database, void (*wake)(void *arg), void *wake_arg)
{
    struct fetch *fetch = xmalloc(sizeof(*fetch));

    *fetch = (struct fetch){.database = database,
                            .wake = wake,
                            .wake_arg = wake_arg,
                            .lock = PTHREAD_MUTEX_INITIALIZER,
                            .changed = PTHREAD_COND_INITIALIZER};
    return fetch;
}

void fetch_free(struct fetch *fetch)
{
    if (fetch == NULL) {
        return;
    }
    CHECK_OP(pthread_mutex_lock(&fetch->lock), ==, 0);
    fetch->ending = true;
    CHECK_OP(pthread_cond_broadcast(&fetch->changed), ==, 0);
    CHECK_OP(pthread_mutex_unlock(&fetch->lock), ==, 0);
    for (size_t i = 0; i < fetch->thread_count; i++) {
        CHECK_OP(pthread_join(fetch->threads[i], NULL), ==, 0);
    }
    CHECK_OP(pthread_cond_destroy(&fetch->changed), ==, 0);
    CHECK_OP(pthread_mutex_destroy(&fetch->lock), ==, 0);
    free(fetch);
}

static bool has_threads(struct fetch *fetch)
{
    while (fetch->thread_count < THREADS &&
           thread_start(run, fetch, &fetch->threads[fetch->thread_count]) == 0) {
        fetch->thread_count++;
    }
    return fetch->thread_count > 0;
}

/* The caller holds the lock. */
static bool fetch_locked(struct fetch *fetch, const void *key, size_t key_len, size_t prefix_len)
{
    for (size_t i = 0; i < ROWS_FETCHED_MAX; i++) {
        struct request *row = &fetch->rows[i];
        if (row->state != FREE && row->key_len == key_len && row->prefix_len == prefix_len &&
            memcmp(row->key, key, key_len) == 0) {
            bool is_read = row->state == READ;
            row->state = is_read ? FREE : row->state;
            return is_read;
        }
    }
    struct request *slot = find_state(fetch, FREE);
    /* If no slot is free, reuse a slot with a finished but uncollected read. The loop will request that row again if
     * necessary. */
    slot = slot != NULL ? slot : find_state(fetch, READ);
    if (slot != NULL) {
        slot->state = WANTED;
        slot->number = ++fetch->last_number;
        slot->key_len = key_len;
        slot->prefix_len = prefix_len;
        memcpy(slot->key, key, key_len);
        CHECK_OP(pthread_cond_signal(&fetch->changed), ==, 0);
    }
    return false;
}

bool fetch_row(struct fetch *fetch, const void *key, size_t key_len, size_t prefix_len)
{
    bool is_ready = true;

    if (key_len <= KEY_BYTES && has_threads(fetch)) {
        CHECK_OP(pthread_mutex_lock(&fetch->lock), ==, 0);
        is_ready = fetch_locked(fetch, key, key_len, prefix_len);
        CHECK_OP(pthread_mutex_unlock(&fetch->lock), ==, 0);
    }
    return is_ready;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * A store in a temporary directory for the tests of server/store.
 */
#include "tests/lib/store_fixture.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/limits.h"
#include "tests/lib/files.h"

static void wake(void *arg)
{
    struct store_fixture *fixture = arg;

    CHECK_OP(pthread_mutex_lock(&fixture->lock), ==, 0);
    fixture->wakes++;
    (void)pthread_cond_signal(&fixture->woken);
    CHECK_OP(pthread_mutex_unlock(&fixture->lock), ==, 0);
}

void store_fixture_init(struct store_fixture *fixture)
{
    const char *base = getenv("TMPDIR");
    char dir[sizeof(fixture->dir)];

    int len = snprintf(dir, sizeof(dir), "%s/test-store-XXXXXX", base != NULL ? base : "/tmp");
    CHECK(len > 0 && (size_t)len < sizeof(dir));
    CHECK(mkdtemp(dir) != NULL);
    store_fixture_init_at(fixture, dir);
}

void store_fixture_init_at(struct store_fixture *fixture, const char *dir)
{
    *fixture = (struct store_fixture){.store = NULL};
    int len = snprintf(fixture->dir, sizeof(fixture->dir), "%s", dir);
    CHECK(len > 0 && (size_t)len < sizeof(fixture->dir));
    CHECK_OP(pthread_mutex_init(&fixture->lock, NULL), ==, 0);
    CHECK_OP(pthread_cond_init(&fixture->woken, NULL), ==, 0);
}

void store_fixture_open(struct store_fixture *fixture)
{
    struct buffer error = {.data = NULL};
    struct store_options options = {
        .dir = fixture->dir,
        .replica_id = fixture->replica_id,
        .block_cache_bytes = fixture->has_default_sizes ? 0 : MIB,
        .write_buffer_bytes = fixture->has_default_sizes ? 0 : 64 * KIB,
        .wake = wake,
        .wake_arg = fixture,
    };

    fixture->wakes = 0;
    enum err err = store_open(&options, &fixture->store, &error);
    if (err != ERR_OK) {
        (void)fprintf(stderr, "store_open: %s\n", (const char *)error.data);
    }
    CHECK_OP(err, ==, ERR_OK);
    buffer_done(&error);
    fixture->kv = store_kv(fixture->store);
}

void store_fixture_close(struct store_fixture *fixture)
{
    (void)store_close(fixture->store);
    fixture->store = NULL;
}

void store_fixture_reopen(struct store_fixture *fixture)
{
    store_fixture_close(fixture);
    store_fixture_open(fixture);
}

void store_fixture_done(struct store_fixture *fixture)
{
    store_fixture_close(fixture);
    buffer_done(&fixture->value);
    (void)pthread_cond_destroy(&fixture->woken);
    (void)pthread_mutex_destroy(&fixture->lock);
    test_dir_remove(fixture->dir);
}

pid_t store_fixture_spawn(struct store_fixture *fixture, const char *argument, size_t bytes)
{
    int ends[2];
    char byte = 0;

    CHECK(pipe(ends) == 0 && fflush(stdout) == 0);
    pid_t child = fork();
    if (child == 0) {
        CHECK(prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && dup2(ends[1], STDOUT_FILENO) >= 0);
        _exit(execl("/proc/self/exe", "child", fixture->dir, argument, NULL));
    }
    CHECK(child > 0 && close(ends[1]) == 0);
    fixture->child_output = ends[0];
    for (size_t i = 0; i < bytes; i++) {
        CHECK(read(ends[0], &byte, 1) == 1);
    }
    return child;
}

void store_fixture_kill(struct store_fixture *fixture, pid_t child)
{
    int status = 0;

    CHECK(kill(child, SIGKILL) == 0 && waitpid(child, &status, 0) == child);
    CHECK(WIFSIGNALED(status) && close(fixture->child_output) == 0);
}

void store_fixture_wait(struct store_fixture *fixture)
{
    CHECK_OP(pthread_mutex_lock(&fixture->lock), ==, 0);
    while (fixture->wakes == 0) {
        CHECK_OP(pthread_cond_wait(&fixture->woken, &fixture->lock), ==, 0);
    }
    fixture->wakes--;
    CHECK_OP(pthread_mutex_unlock(&fixture->lock), ==, 0);
}

void store_fixture_freeze(struct store_fixture *fixture)
{
    store_poll(fixture->store, /* now_ms */ 0, /* log_bytes */ 0);
    store_poll(fixture->store, /* now_ms */ 0, STORE_FLUSH_BYTES);
}

void store_fixture_wait_for_flush(struct store_fixture *fixture)
{
    while (store_is_flushing(fixture->store)) {
        (void)poll(NULL, 0, 1); /* RocksDB calls nothing at the end of a flush. */
    }
}

void store_fixture_drain(struct store_fixture *fixture)
{
    store_fixture_freeze(fixture);
    store_fixture_wait(fixture);
    store_fixture_wait_for_flush(fixture);
    store_poll(fixture->store, /* now_ms */ 0, /* log_bytes */ 0);
}

void store_fixture_put(struct store_fixture *fixture, const char *key, const char *value)
{
    fixture->kv.put(fixture->kv.context, key, strlen(key), value, strlen(value));
}

void store_fixture_remove(struct store_fixture *fixture, const char *key)
{
    fixture->kv.remove(fixture->kv.context, key, strlen(key));
}

const char *store_fixture_get(struct store_fixture *fixture, const char *key)
{
    if (!fixture->kv.get(fixture->kv.context, key, strlen(key), &fixture->value)) {
        CHECK_OP(fixture->value.len, ==, 0);
        return NULL;
    }
    buffer_append_u8(&fixture->value, 0);
    return (const char *)fixture->value.data;
}

/* ---- models ---- */

#define MODEL_KEYS       300u
#define MODEL_VALUE_MAX  6000u /* large enough that some values go to blob files */
#define MODEL_VALUE_SOME 64u   /* most values are shorter than this */

size_t store_fixture_key(unsigned *seed, uint8_t key[STORE_FIXTURE_KEY_BYTES])
{
    static const uint8_t letters[4] = {0x00, 'a', 'b', 0xff};
    unsigned number = (unsigned)rand_r(seed) % MODEL_KEYS;

    for (size_t i = 0; i < STORE_FIXTURE_KEY_BYTES; i++) {
        key[i] = letters[number >> 2 * i & 3];
    }
    return 1 + number % STORE_FIXTURE_KEY_BYTES;
}

void store_fixture_change(struct store_fixture *fixture, struct omap *model, unsigned *seed)
{
    uint8_t key[STORE_FIXTURE_KEY_BYTES];
    uint8_t value[MODEL_VALUE_MAX];
    unsigned size = (unsigned)rand_r(seed);
    size_t key_len = store_fixture_key(seed, key);
    size_t value_len = size / 16 % (size % 16 == 0 ? MODEL_VALUE_MAX : MODEL_VALUE_SOME);
    bool is_remove = rand_r(seed) % 3 == 0;

    memset(value, rand_r(seed), value_len);
    if (fixture != NULL && is_remove) {
        fixture->kv.remove(fixture->kv.context, key, key_len);
    } else if (fixture != NULL) {
        fixture->kv.put(fixture->kv.context, key, key_len, value, value_len);
    }
    if (model != NULL && is_remove) {
        omap_remove(model, key, key_len);
    } else if (model != NULL) {
        omap_put(model, key, key_len, value, value_len);
    }
}

struct scan {
    const struct omap *model;
    const struct omap_entry *next;
    const void *prefix;
    size_t prefix_len;
    size_t left; /* how many more rows the scan accepts */
};

static bool expects_row(const struct scan *scan)
{
    return scan->left > 0 && scan->next != NULL && scan->next->key_len >= scan->prefix_len &&
           memcmp(scan->next->key, scan->prefix, scan->prefix_len) == 0;
}

static bool check_row(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                      size_t value_len)
{
    struct scan *scan = arg;

    CHECK(expects_row(scan));
    CHECK(omap_compare(key, key_len, scan->next->key, scan->next->key_len) == 0);
    CHECK(omap_compare(value, value_len, scan->next->value, scan->next->value_len) == 0);
    scan->next = omap_next(scan->model, scan->next);
    return --scan->left > 0;
}

void store_fixture_check(struct store_fixture *fixture, const struct omap *model)
{
    store_fixture_check_scan(fixture, model, "", 0, 0, SIZE_MAX);
}

void store_fixture_check_scan(struct store_fixture *fixture, const struct omap *model,
                              const void *from, size_t from_len, size_t prefix_len,
                              size_t count_max)
{
    struct scan scan = {model, omap_seek(model, from, from_len), from, prefix_len, count_max};

    fixture->kv.scan(fixture->kv.context, from, from_len, prefix_len, check_row, &scan);
    CHECK(!expects_row(&scan));
}

struct omap *store_fixture_copy(const struct omap *model)
{
    struct omap *copy = omap_new();

    CHECK(copy != NULL);
    for (const struct omap_entry *entry = omap_seek(model, NULL, 0); entry != NULL;
         entry = omap_next(model, entry)) {
        omap_put(copy, entry->key, entry->key_len, entry->value, entry->value_len);
    }
    return copy;
}

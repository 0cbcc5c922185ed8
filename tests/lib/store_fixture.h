/* SPDX-License-Identifier: Apache-2.0
 *
 * The fixture for the tests of server/store: a store in a temporary directory. A test can wait until the store calls its
 * wake callback.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/buffer.h"
#include "common/base/omap.h"
#include "server/store/store.h"

#define STORE_FIXTURE_KEY_BYTES 5u

struct store_fixture {
    char dir[64];           /* made by store_fixture_init, removed by store_fixture_done */
    bool has_default_sizes; /* if false, the caches are small, so that short tests see many files */
    uint64_t replica_id;
    struct store *store;
    struct kv kv;
    struct buffer value; /* result of the last store_fixture_get */
    pthread_mutex_t lock;
    pthread_cond_t woken;
    unsigned wakes;
    int child_output; /* the pipe from the child of store_fixture_spawn */
};

/* These functions exit on failure instead of using cmocka, because child programs call them too. */
void store_fixture_init(struct store_fixture *fixture);

/* Like store_fixture_init, but with a given directory. */
void store_fixture_init_at(struct store_fixture *fixture, const char *dir);

void store_fixture_open(struct store_fixture *fixture);
void store_fixture_close(struct store_fixture *fixture);
void store_fixture_reopen(struct store_fixture *fixture);
void store_fixture_done(struct store_fixture *fixture);

/* Runs this program again, with the directory and `argument` as its arguments, and waits until it has written `bytes`
 * bytes to stdout. A plain fork would not do: the threads of RocksDB do not survive it. */
pid_t store_fixture_spawn(struct store_fixture *fixture, const char *argument, size_t bytes);
/* Kills that child, which must still be running. */
void store_fixture_kill(struct store_fixture *fixture, pid_t child);

/* Waits for a call of the wake callback that no earlier wait has consumed. */
void store_fixture_wait(struct store_fixture *fixture);

/* Lets the log grow, so that the overlay is frozen and flushed. Its rows stay in memory until a later poll. */
void store_fixture_freeze(struct store_fixture *fixture);

/* Waits until RocksDB has ended its flushes and compactions. */
void store_fixture_wait_for_flush(struct store_fixture *fixture);

/* Freezes the overlay and waits until RocksDB has flushed its rows and the overlay has released them. */
void store_fixture_drain(struct store_fixture *fixture);

void store_fixture_put(struct store_fixture *fixture, const char *key, const char *value);
void store_fixture_remove(struct store_fixture *fixture, const char *key);

/* Draws one of about 200 keys and returns its length. They share prefixes, and contain the bytes 0 and 0xff. */
size_t store_fixture_key(unsigned *seed, uint8_t key[STORE_FIXTURE_KEY_BYTES]);

/* Puts or removes the row of such a key, in the store and in the model; either may be NULL. Some values are large. */
void store_fixture_change(struct store_fixture *fixture, struct omap *model, unsigned *seed);

/* The store must hold the rows of the model, and no other. */
void store_fixture_check(struct store_fixture *fixture, const struct omap *model);

/* A scan of the store for at most `count_max` rows must give the same rows as the model. */
void store_fixture_check_scan(struct store_fixture *fixture, const struct omap *model,
                              const void *from, size_t from_len, size_t prefix_len,
                              size_t count_max);

/* Returns a copy of the model. */
struct omap *store_fixture_copy(const struct omap *model);

/* Returns the row's value as a string, valid until the next call, or NULL if there is no such row. */
const char *store_fixture_get(struct store_fixture *fixture, const char *key);

/* SPDX-License-Identifier: Apache-2.0
 *
 * A store in a temporary folder, with a way to wait for its wake callback. For the tests of server/store.
 */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/omap.h"
#include "server/store/store.h"

struct store_fixture {
    char folder[64];        /* made by store_fixture_init, removed by store_fixture_done */
    bool has_default_sizes; /* false: small sizes, so that short tests see many files */
    struct store *store;
    struct kv kv;
    struct buffer value; /* result of the last store_fixture_get */
    pthread_mutex_t lock;
    pthread_cond_t woken;
    unsigned wakes;
};

/* These functions exit on failure instead of using cmocka, because child programs call them too. */
void store_fixture_init(struct store_fixture *fixture);

/* For a program that works in the folder of another fixture. Do not call store_fixture_done for it. */
void store_fixture_init_at(struct store_fixture *fixture, const char *folder);

void store_fixture_open(struct store_fixture *fixture);
void store_fixture_close(struct store_fixture *fixture);
void store_fixture_done(struct store_fixture *fixture);

/* Waits for a call of the wake callback that no earlier wait has consumed. */
void store_fixture_wait(struct store_fixture *fixture);

/* Freezes the overlay and waits until RocksDB has its rows and the overlay has released them. */
void store_fixture_drain(struct store_fixture *fixture, uint64_t *now_ms);

void store_fixture_put(struct store_fixture *fixture, const char *key, const char *value);
void store_fixture_remove(struct store_fixture *fixture, const char *key);

/* Puts or removes one of a few hundred rows, in the store and in the model. Some values are large. */
void store_fixture_change(struct store_fixture *fixture, struct omap *model, unsigned *seed);

/* The store must hold the rows of the model, and no other. */
void store_fixture_check(struct store_fixture *fixture, const struct omap *model);

/* Returns a copy of the model. */
struct omap *store_fixture_copy(const struct omap *model);

/* The value as a string, valid until the next call; NULL: no such row. */
const char *store_fixture_get(struct store_fixture *fixture, const char *key);

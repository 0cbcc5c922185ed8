/* SPDX-License-Identifier: Apache-2.0
 *
 * Does the reading of a scrub: makes a checkpoint of the store, and inspects it on libuv's pool. Event loop thread only.
 */
#pragma once

#include <stdatomic.h>
#include <uv.h>

#include "server/base/env.h"
#include "server/store/store.h"

struct scrubber;

/* Lets a scrub cover the other files that a restart needs. */
struct scrubber_env {
    void *context;
    /* Called on libuv's pool after all rows were found intact. `index` is that of the scrub. */
    bool (*has_damaged_file)(void *context, uint64_t index, atomic_bool *stop);
    /* Called with that result, unless the scrub was stopped. */
    void (*ended)(void *context, uint64_t index, bool has_damaged_file);
};

/* `data` is the data directory. */
struct scrubber *scrubber_new(uv_loop_t *loop, struct store *store, const char *data,
                              const struct scrubber_env *env);

/* Begins a scrub, unless one is running. The store's applied index must be `index`. Its end tells the store whether it
 * is damaged. */
void scrubber_begin(struct scrubber *scrubber, uint64_t index);

/* Reports that a checkpoint has ended with `err`. Returns false if the scrubber did not start this checkpoint. */
bool scrubber_checkpointed(struct scrubber *scrubber, enum err err);

/* Returns the newest scrub. */
struct scrub scrubber_get(const struct scrubber *scrubber);

/* Asks the thread to stop. The loop must keep running until it has. */
void scrubber_stop(struct scrubber *scrubber);
void scrubber_free(struct scrubber *scrubber);

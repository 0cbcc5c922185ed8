/* SPDX-License-Identifier: Apache-2.0
 *
 * The replica's side of `quorumctl snapshot save`: makes a checkpoint of the store, and sends its rows to the client as
 * a backup (backup.h). One save at a time. Event loop thread only; the backup is written on libuv's pool. SIGPIPE must
 * be ignored.
 *
 * A save is aborted if its client takes no data for ten minutes.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"
#include "server/base/env.h"
#include "server/store/store.h"

struct saver;

/* Creates the saver, and removes the files that an earlier process left behind. `data` is the data directory.
 * `ensemble` points to the id of the ensemble, and must outlive the saver. */
struct saver *saver_new(uv_loop_t *loop, struct store *store, const char *data,
                        const uint8_t *ensemble);

/* Handles a client's Save request (struct replica_env). */
enum err saver_ask(struct saver *saver, const Wire__Save *wanted, struct save_state *out);

/* Reports that a checkpoint has ended with `err`. Returns false if the saver did not start this checkpoint. */
bool saver_checkpointed(struct saver *saver, enum err err);
void saver_iteration(struct saver *saver, uint64_t now_ms);

/* Asks the writing thread to stop. The loop must keep running until the thread has stopped. */
void saver_stop(struct saver *saver);
void saver_free(struct saver *saver);

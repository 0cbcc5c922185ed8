/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends a snapshot of the tree to other replicas ("receivers"). A replica needs a snapshot if its next entries are no
 * longer in our log. The sender makes a checkpoint, offers it, and answers the receivers' read requests at a limited
 * rate. Only one checkpoint exists at a time, and it serves any number of receivers. Event loop thread only; files are
 * read on libuv's pool.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"
#include "common/wire/wire.h"
#include "server/net/peer_conn.h"

struct snapshot_sender;

/* The callbacks that the sender needs from its owner. */
struct snapshot_sender_env {
    void *context;
    /* Starts a checkpoint of the store in `dir`, as of the applied entry *out_index of term *out_term. The owner
     * calls snapshot_sender_checkpointed when it is done. */
    enum err (*checkpoint)(void *context, const char *dir, uint64_t *out_index, uint64_t *out_term);
    /* Called when a receiver has installed the snapshot at `index`. `index` is 0 if the receiver has given up. */
    void (*ended)(void *context, uint64_t replica, uint64_t index);
    uint64_t (*random)(void *context);
};

/* `data` is the data directory. `bytes_per_s` is the rate limit for each connection of a receiver. */
struct snapshot_sender *snapshot_sender_new(uv_loop_t *loop, struct peer_conns *peers,
                                            const char *data, uint64_t bytes_per_s,
                                            const struct snapshot_sender_env *env);

/* Starts to send a snapshot to the replica. Does nothing if a transfer to that replica is already in progress. */
void snapshot_sender_wanted(struct snapshot_sender *sender, uint64_t replica);

/* Reports the outcome of the requested checkpoint. */
void snapshot_sender_checkpointed(struct snapshot_sender *sender, enum err err);

/* Call regularly. Repeats the offer to receivers that have not begun to read, and gives up on receivers that stay
 * silent. */
void snapshot_sender_iteration(struct snapshot_sender *sender, uint64_t now_ms);

/* ---- struct bulk_events ---- */

enum err snapshot_sender_read(struct snapshot_sender *sender, struct peer_conn *conn,
                              const Wire__SnapshotRead *read);
enum err snapshot_sender_end(struct snapshot_sender *sender, uint64_t from,
                             const Wire__SnapshotEnd *end);
void snapshot_sender_closed(struct snapshot_sender *sender, struct peer_conn *conn);

/* Starts the shutdown. No more callbacks follow. The sender can be freed once snapshot_sender_is_idle returns true. */
void snapshot_sender_stop(struct snapshot_sender *sender);
bool snapshot_sender_is_idle(const struct snapshot_sender *sender);
void snapshot_sender_free(struct snapshot_sender *sender);

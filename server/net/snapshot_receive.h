/* SPDX-License-Identifier: Apache-2.0
 *
 * Fetches a snapshot of the tree after another replica (the "sender") has offered it. The files go to DATA/incoming.
 * After a lost connection, the transfer resumes. An offer with a higher index restarts the transfer. When all files are
 * verified and synced, the daemon restarts the replica. The replica then installs the files (server/store/snapshot.h).
 *
 * Event loop thread only; files are written on libuv's pool.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "common/base/err.h"
#include "common/wire/wire.h"
#include "server/net/peer_conn.h"

struct snapshot_receiver;

/* The callbacks that the receiver needs from its owner. */
struct snapshot_receiver_env {
    void *context;
    /* True if the disk has room for an offered snapshot. Otherwise the offer is declined. */
    bool (*fits)(void *context, uint64_t index, uint64_t term, uint64_t bytes);
    /* Reads all of the received store in `dir`, on another thread. Fails with ERR_CORRUPT if it is damaged. */
    enum err (*verify)(const char *dir, uint64_t index);
    /* Called once, when a snapshot is ready to install. */
    void (*complete)(void *context);
};

struct snapshot_receiver *snapshot_receiver_new(uv_loop_t *loop, struct peer_conns *peers,
                                                const char *data,
                                                const struct snapshot_receiver_env *env);

/* Handles a snapshot offer. `applied` is this replica's applied index. If the snapshot is not newer than `applied`,
 * nothing is fetched. The sender is then told that this replica already has the content. Fails with ERR_MALFORMED if
 * the offer has file names or counts that are impossible for a checkpoint. */
enum err snapshot_receiver_offer(struct snapshot_receiver *receiver, uint64_t from,
                                 const Wire__SnapshotOffer *offer, uint64_t applied);

/* Call once per iteration. Reconnects when due. Abandons the snapshot if this replica has meanwhile caught up from another
 * leader's log. */
void snapshot_receiver_iteration(struct snapshot_receiver *receiver, uint64_t applied,
                                 uint64_t now_ms);

/* Returns the last log index that the incoming snapshot covers. That snapshot is being fetched or is ready to install.
 * Returns UINT64_MAX if there is no such snapshot. The log must keep the entries after this index. This replica might
 * have acknowledged these entries, and needs them after installing the snapshot. */
uint64_t snapshot_receiver_index(const struct snapshot_receiver *receiver);

/* ---- struct bulk_events ---- */

void snapshot_receiver_opened(struct snapshot_receiver *receiver, struct peer_conn *conn);
enum err snapshot_receiver_chunk(struct snapshot_receiver *receiver, struct peer_conn *conn,
                                 const Wire__SnapshotChunk *chunk, const uint8_t *bytes,
                                 size_t len);
void snapshot_receiver_closed(struct snapshot_receiver *receiver, struct peer_conn *conn);

/* Starts the shutdown. No more callbacks follow. The receiver can be freed once snapshot_receiver_is_idle returns
 * true. */
void snapshot_receiver_stop(struct snapshot_receiver *receiver);
bool snapshot_receiver_is_idle(const struct snapshot_receiver *receiver);
void snapshot_receiver_free(struct snapshot_receiver *receiver);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The connections between replicas. Each replica dials every peer, once for each lane (server/base/lane.h). A replica
 * sends on the connections that it has dialed, and receives on the connections that it has accepted. A connection is
 * closed if sent data stays unacknowledged for some seconds. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#include "common/net/stream.h"
#include "common/wire/wire.h"
#include "server/net/handshake.h"
#include "server/raft/raft.h"
#include "server/replica.h"

struct peer_conns;
struct peer_conn;

/* Callbacks for snapshot transfer. All of them must be set. Messages are valid during the call. Chunks use a separate
 * "bulk" connection, so that they never delay votes and heartbeats. */
struct bulk_events {
    void *arg;
    /* Messages on the regular connections. */
    enum err (*offer)(void *arg, uint64_t from, const Wire__SnapshotOffer *offer);
    enum err (*end)(void *arg, uint64_t from, const Wire__SnapshotEnd *end);
    /* The bulk connection from peer_conns_dial_bulk is open. */
    void (*opened)(void *arg, struct peer_conn *conn);
    /* A request or a reply arrived on a bulk connection. An error closes the connection. */
    enum err (*read)(void *arg, struct peer_conn *conn, const Wire__SnapshotRead *read);
    enum err (*chunk)(void *arg, struct peer_conn *conn, const Wire__SnapshotChunk *chunk,
                      const uint8_t *bytes, size_t len);
    /* A bulk connection has closed. Not called after peer_conn_close_bulk. */
    void (*closed)(void *arg, struct peer_conn *conn);
};

/* The arguments must outlive the result. */
struct peer_conns *peer_conns_new(struct stream_hub *hub, struct replica *replica,
                                  const struct handshake_self *self,
                                  const struct bulk_events *bulk);

/* Sets the replicas to dial. These are all replicas in `members` except this one. */
void peer_conns_set_members(struct peer_conns *conns, const struct raft_members *members);

/* Starts to close all connections. `conns` can be freed once peer_conns_count returns 0. */
void peer_conns_close(struct peer_conns *conns);
size_t peer_conns_count(const struct peer_conns *conns);
void peer_conns_free(struct peer_conns *conns);

/* Callback for listener_start. Takes ownership of the descriptor of a new connection; `arg` is the struct
 * peer_conns. */
void peer_conns_accept(void *arg, int fd);

/* Dials the peers that are due, and closes connections whose handshake has timed out. Returns the time at which to
 * call it again. */
uint64_t peer_conns_iteration(struct peer_conns *conns, uint64_t now_ms);

/* Opens a bulk connection to one of the replicas that we dial. bulk_events reports the outcome. Returns NULL if there
 * is no such replica. */
struct peer_conn *peer_conns_dial_bulk(struct peer_conns *conns, uint64_t replica);
void peer_conn_close_bulk(struct peer_conn *conn);
/* Sends a message and raw bytes. Drops them if the connection is no longer usable. */
void peer_conn_send_bulk(struct peer_conn *conn, const Wire__PeerMessage *message, const void *raw,
                         size_t raw_len);
uint64_t peer_conn_replica(const struct peer_conn *conn);

/* ---- struct replica_env ---- */

void peer_conns_send_raft(struct peer_conns *conns, const struct raft_message *message);
void peer_conns_send(struct peer_conns *conns, uint64_t replica, const Wire__PeerMessage *message);
void peer_conns_flush(struct peer_conns *conns);
bool peer_conns_is_connected(struct peer_conns *conns, uint64_t replica);
const char *peer_conns_trouble(struct peer_conns *conns, uint64_t replica);
size_t peer_conns_unsent_bytes(struct peer_conns *conns, uint64_t replica);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The client connections of one replica. The first byte of a connection selects its protocol: native, ZooKeeper, or
 * a four-letter word. This module passes incoming messages to the replica and writes the replies to the streams.
 * Event loop thread only.
 */
#pragma once

#include <stdint.h>
#include <uv.h>

#include "common/net/stream.h"
#include "common/wire/wire.h"
#include "server/net/plain_clients.h"
#include "server/replica.h"

struct client_conns;

/* The pointer arguments must outlive the result. */
struct client_conns *client_conns_new(struct stream_hub *hub, struct replica *replica,
                                      enum plain_clients plain,
                                      const struct tls_certificates *certificates);

/* Writes the pending output, and starts to close all connections. `conns` can be freed once client_conns_count returns 0. */
void client_conns_close(struct client_conns *conns);
size_t client_conns_count(const struct client_conns *conns);
void client_conns_free(struct client_conns *conns);

/* Callback for listener_start. Takes ownership of the descriptor of a new connection; `arg` is the struct
 * client_conns. */
void client_conns_accept(void *arg, int fd);

/* Call about once a second. Closes connections that have never sent a message or do not read their replies. */
void client_conns_sweep(struct client_conns *conns, uint64_t now_ms);
/* True if so much output was queued that the next sweep must not wait, because of SEND_QUEUES_BYTES_MAX. */
bool client_conns_need_sweep(const struct client_conns *conns);

/* Call before each iteration of the replica. One iteration builds only a few large answers. */
void client_conns_begin_iteration(struct client_conns *conns);
/* True if the iteration has reached that limit, so that the next iteration must follow at once. */
bool client_conns_are_busy(const struct client_conns *conns);

/* ---- struct replica_env ---- */

void client_conn_send(struct client_conn *conn, const Wire__ToClient *message);
void client_conn_send_bytes(struct client_conn *conn, const void *bytes, size_t len);
/* True if the connection's send queue is short. With `for_large`, the large replies of all connections, and
 * those of this iteration, must be within their limits too. */
bool client_conn_has_room(const struct client_conn *conn, bool for_large);
void client_conn_end(struct client_conn *conn, const char *reason);
void client_conn_resume(struct client_conn *conn);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Opens a new session for a client of any protocol, or attaches the client to its existing session, which it may
 * have used on another replica. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/err.h"
#include "common/wire.h"

struct client;
struct replica;
struct tree_result;

#define NONCE_BYTES 16u

/* The allowed range of session timeouts. */
struct session_limits {
    uint32_t min_ms;
    uint32_t max_ms;
    uint32_t default_ms; /* used if the client requests no timeout */
};

uint32_t session_clamp(uint32_t wanted_ms, const struct session_limits *limits);

struct session_request {
    uint64_t session;             /* 0: open a new session */
    ProtobufCBinaryData password; /* the existing session's password; PASSWORD_BYTES */
    /* NONCE_BYTES that identify this request if the client repeats it on another connection. Empty: it never does. */
    ProtobufCBinaryData nonce;
    uint32_t timeout_ms; /* clamped; 0: the existing session keeps its timeout */
    bool is_zookeeper;   /* replicas number the commands, which are applied in that order */
};

/* Proposes the open or attach; client_protocol.opened reports the outcome. ERR_LIMIT: too many sessions.
 * ERR_UNSUPPORTED, ERR_MEMORY. */
enum err session_begin(struct replica *replica, struct client *client,
                       const struct session_request *wish);
/* Handles the applied open or attach of the client. */
void session_opened(struct replica *replica, struct client *client,
                    const struct tree_result *result);

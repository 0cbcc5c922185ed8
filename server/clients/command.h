/* SPDX-License-Identifier: Apache-2.0
 *
 * Prepares the commands of clients for the log. Each command is checked, numbered and packed. Its outcome is returned
 * to the client's protocol. The first command of a client opens a session or attaches to an existing one. Event loop
 * thread only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/wire/wire.h"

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

/* Returns the session timeout to grant to a client that requests `wanted_ms`. A request of 0 selects the default. */
uint32_t session_clamp(uint32_t wanted_ms, const struct session_limits *limits);

struct session_request {
    uint64_t session;             /* 0: open a new session */
    ProtobufCBinaryData password; /* the existing session's password; PASSWORD_BYTES */
    /* An id (NONCE_BYTES long) for this request. The id lets the replica recognize a repeat of the request on a new
     * connection. Empty if the client never repeats the request. */
    ProtobufCBinaryData nonce;
    /* The timeout, already clamped. If 0, an existing session keeps its timeout. */
    uint32_t timeout_ms;
    /* If true, the replicas assign the commands' sequence numbers, and the commands are applied in that order. */
    /* The client's pings renew the session while the attach is still on its way through the log. */
    bool renews_at_once;
    bool is_zookeeper;
    bool is_mount;
    bool may_lapse; /* needs is_mount */
};

/* Proposes to open a session or to attach to one. client_protocol.opened reports the outcome. Fails with ERR_LIMIT if
 * there are too many sessions, or with ERR_UNSUPPORTED. */
enum err session_begin(struct replica *replica, struct client *client,
                       const struct session_request *request);

/* A change of the tree that an attached client asks for. */
struct change {
    Wire__Op *op;
    const Wire__Identity *identity;
    Wire__Seen **seen; /* the conditions of `op` */
    size_t seen_count;
    Wire__FirstTry *first_try; /* or NULL */
    uint64_t sequence;         /* number within the epoch, from 1 */
    uint64_t answered_below;   /* the client has the replies to all lower sequence numbers */
    uint64_t call;             /* identifies the request in the reply */
    bool tell_me;              /* the client wants the events of its change */
    bool is_checked; /* skip command_check_op: the caller has already checked the changes */
    /* The requesting program on the client's host. Empty if the client acts for itself. */
    ProtobufCBinaryData program;
    uint32_t program_uid;
    ProtobufCBinaryData restores; /* see Request in wire.proto */
};

/* Returns the maximum size of a node's data in a write from a client. */
uint64_t command_file_bytes_max(const struct replica *replica);
/* Checks the names and size of the operation, and the free disk space. Fails with ERR_BAD_NAME, ERR_FILE_TOO_BIG,
 * ERR_LIMIT or ERR_DISK_LOW. */
enum err command_check_op(struct replica *replica, const Wire__Op *op);

/* Proposes the change. client_protocol.applied reports the outcome. Fails with ERR_BAD_NAME, ERR_FILE_TOO_BIG,
 * ERR_LIMIT, ERR_DISK_LOW or ERR_UNSUPPORTED, and then proposes nothing. */
enum err command_change(struct replica *replica, struct client *client,
                        const struct change *change);
/* Closes the client's session. The connection is closed once that command is applied. */
enum err command_close(struct replica *replica, struct client *client, uint64_t call);
/* Closes another client's session at the given epoch. If that client attaches again before the close is applied, the
 * outcome is ERR_SESSION_MOVED. Fails with ERR_BUSY if the same kill is already pending on this replica. */
enum err command_kill(struct replica *replica, struct client *client, uint64_t call,
                      uint64_t session, uint64_t epoch);
/* Closes a session on behalf of the replica itself. If that fails, the session expires by its timeout. */
void command_end_session(struct replica *replica, uint64_t session);

/* Reports an applied command to its client, if the client is connected to this replica. */
void commands_applied(struct replica *replica, const struct tree_result *result);

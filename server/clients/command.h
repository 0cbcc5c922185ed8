/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks, numbers and packs the commands of clients for the log, and returns each outcome to the client's protocol.
 * Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "common/wire.h"

struct client;
struct replica;
struct tree_result;

/* A change of the tree that an attached client asks for. */
struct change {
    Wire__Op *op;
    const Wire__Identity *identity;
    uint64_t sequence;       /* number within the epoch, from 1 */
    uint64_t answered_below; /* the client has the replies to all lower sequence numbers */
    uint64_t call;           /* identifies the request in the reply */
    bool tell_me;            /* the client wants the events of its change */
    bool is_checked;         /* command_check_op has already checked the changes being staged */
    /* the requesting program on the client's host; empty: the client itself */
    ProtobufCBinaryData program;
    uint32_t program_uid;
};

/* True if one more session may be opened; otherwise logs a warning. */
bool command_may_open_session(struct replica *replica, bool is_zookeeper);
/* The largest data size that a client may give a node. */
uint64_t command_file_bytes_max(const struct replica *replica);
/* Checks the names and size of the operation, and the free disk space. ERR_BAD_NAME, ERR_FILE_TOO_BIG, ERR_LIMIT,
 * ERR_DISK_LOW. */
enum err command_check_op(struct replica *replica, const Wire__Op *op);

/* Proposes the change; client_protocol.applied reports the outcome. Nothing was proposed on an error: ERR_BAD_NAME,
 * ERR_FILE_TOO_BIG, ERR_LIMIT, ERR_DISK_LOW, ERR_UNSUPPORTED, ERR_MEMORY. */
enum err command_change(struct replica *replica, struct client *client,
                        const struct change *change);
/* Opens a session or attaches to one; `nonce` has 16 bytes. client_protocol.opened reports the outcome. */
enum err command_open(struct replica *replica, struct client *client,
                      const ProtobufCBinaryData *nonce, Wire__Op *op);
/* Closes the client's session, and its connection once the close is applied. */
enum err command_close(struct replica *replica, struct client *client, uint64_t call);
/* Closes another client's session at the given epoch. If that client attaches again before the close is applied, the
 * outcome is ERR_SESSION_MOVED. ERR_BUSY: the same kill is already pending on this replica. */
enum err command_kill(struct replica *replica, struct client *client, uint64_t call,
                      uint64_t session, uint64_t epoch);

/* Reports an applied command to its client, if the client is connected to this replica. */
void commands_applied(struct replica *replica, const struct tree_result *result);

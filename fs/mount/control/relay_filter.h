/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what a relay passes on to a replica (relay.c). The replica trusts the mount's key, and any user can write to
 * a relay. So this filter alone keeps a user within its own permissions and within the directory. Does no I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/wire/wire.h"

/* The limits of one relay. */
struct relay_scope {
    Wire__Identity *identity; /* the user who opened the relay */
    const char *host;         /* the name of the mount's host */
    ProtobufCBinaryData top;  /* the path of the relay's directory in the tree */
    bool is_read_only;
    /* A lock names its node by number, which says nothing about the node's place. So only the node that the replica has
     * found or made last can be locked. UINT64_MAX if there is none. */
    uint64_t lockable_ino;
};

/* Appends one frame. That is the message for the replica in `to_replica`, or the refusal of a read in `to_caller`.
 * Fails with ERR_MALFORMED for a message that `quorumctl lock`, `run` and `elect` never send, with ERR_TOO_BIG, or with
 * ERR_MEMORY. */
enum err relay_filter(const struct relay_scope *scope, const Wire__ToReplica *message,
                      struct buffer *to_replica, struct buffer *to_caller);

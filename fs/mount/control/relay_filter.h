/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what a relay passes on to a replica (relay.c). The replica trusts the mount's key, and any user can write to
 * a relay. So only this filter, server/tree/nodes/relayed.h and relay_redact.h keep a user within its own permissions
 * and within the directory. Does no I/O.
 */
#pragma once

#include "common/base/buffer.h"
#include "fs/mount/control/relay_scope.h"

/* Where the frames of a relay are appended. */
struct relay_outputs {
    struct buffer *to_replica;
    struct buffer *to_caller;
};

/* Appends the message for the replica, or the refusal of a read.
 * Fails with ERR_MALFORMED for a message that quorumctl never sends to a relay, or with ERR_TOO_BIG. */
enum err relay_filter(const struct relay_scope *scope, const Wire__ToReplica *message,
                      const struct relay_outputs *out);

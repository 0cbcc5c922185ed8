/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides what a relay passes on to a replica (relay.c). The replica trusts the mount's key, and any user can write to
 * a relay. So only this filter, its gate and relay_redact.h keep a user within its own permissions and within the
 * directory. Does no I/O.
 */
#pragma once

#include "fs/mount/control/relay_gate.h"

/* Appends the message for the replica, the questions of the gate, or the refusal of a read. The gate must not be busy.
 * Fails with ERR_MALFORMED for a message that quorumctl never sends to a relay, with ERR_TOO_BIG, or with ERR_MEMORY. */
enum err relay_filter(const struct relay_scope *scope, struct relay_gate *gate,
                      const Wire__ToReplica *message, const struct relay_outputs *out);

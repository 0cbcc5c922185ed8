/* SPDX-License-Identifier: Apache-2.0
 *
 * A replica up to 0.8.0 leaves three checks to the kernel, which never sees the reads of a relay:
 *
 *     read                      in a mount it is     so the caller must be able to
 *     the past, or the log      DIR/.quorumfs/at     search the directory of the history today
 *     the data of a directory   DIR/.znode-data      search that directory
 *     extended attributes       user.znode.acl       read the node, even if it has a POSIX ACL
 *
 * The gate holds such a read back, and first asks the replica in the caller's name. For /team/f as it was yesterday:
 *
 *     gate                       replica
 *     history of /team/f    ->   that of /team
 *     lookup of /team/?     ->   NO_NODE: the read is sent; ACCESS: the caller gets that error
 *
 * A rename can come between the question and the read. So newer replicas repeat the checks with the read itself
 * (server/tree/nodes/relayed.h).
 *
 * Does no I/O.
 */
#pragma once

#include "common/base/buffer.h"
#include "fs/mount/control/relay_scope.h"

/* The gate's questions have the call numbers from here on, so a caller must not use them. */
#define RELAY_GATE_CALL_MIN (UINT64_MAX - 1)

/* Starts zeroed. */
struct relay_gate {
    unsigned
        questions; /* those without an answer; the other fields count only while there are some */
    struct buffer held; /* the frame of the read */
    uint64_t call;
    uint64_t zxid_seen;
    enum err refusal; /* ERR_OK while all answers allow the read */
};

/* Where the frames of a relay are appended. */
struct relay_outputs {
    struct buffer *to_replica;
    struct buffer *to_caller;
};

/* True while a read is held back. The caller's further messages must wait. */
bool relay_gate_is_busy(const struct relay_gate *gate);

/* The next three functions fail with ERR_TOO_BIG or ERR_MEMORY, and the relay must then end. */

/* Sends a filtered read of the node `at`, or holds it back and sends the questions. */
enum err relay_gate_enter(struct relay_gate *gate, const struct relay_scope *scope,
                          Wire__Request *read, const Wire__Address *at, struct buffer *to_replica);

/* Takes the answer to a question. After the last one, sends or refuses the read. Also fails with ERR_MALFORMED if nothing
 * was asked. */
enum err relay_gate_take(struct relay_gate *gate, const struct relay_scope *scope,
                         const Wire__Answer *answer, const struct relay_outputs *out);

/* Answers a read with an error. */
enum err relay_gate_refuse(uint64_t call, enum err err, struct buffer *to_caller);

void relay_gate_done(struct relay_gate *gate);

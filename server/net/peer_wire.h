/* SPDX-License-Identifier: Apache-2.0
 *
 * Converts Raft messages to frames and back. The message is a wire.PeerMessage. The entries follow it as raw bytes,
 * unchanged from replica to replica:
 *
 *     per entry: be64 index, be64 term, be64 time in ns, u8 type, be32 length, data
 *
 * Pure; any thread.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/base/buffer.h"
#include "common/base/err.h"
#include "common/wire/wire.h"
#include "server/raft/raft.h"

/* Appends one frame. Fails with ERR_TOO_BIG, which is impossible for a message that respects APPEND_BYTES_MAX. */
enum err peer_wire_pack(const struct raft_message *message, struct buffer *out);

/* Builds a Raft message from a frame's body `raft` and its raw bytes. Allocates the entries, with one reference each,
 * and an array for them. peer_wire_free frees both. Fails with ERR_MALFORMED, and then leaves nothing to
 * free. */
enum err peer_wire_unpack(const Wire__Raft *raft, const uint8_t *raw, size_t raw_len,
                          struct raft_message *out);
void peer_wire_free(struct raft_message *message);

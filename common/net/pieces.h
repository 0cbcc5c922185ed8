/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the frames of a replica into messages for its client. A long frame arrives in pieces, each in a frame of its own,
 * and short messages may come between them (docs/internals/replica.md, "Reconnect storms").
 */
#pragma once

#include "common/wire/frame.h"
#include "common/wire/wire.h"

/* Takes the next frame of a connection. `pieces` holds the start of a long frame between calls; it starts zeroed, and
 * the caller frees it. *out_message is NULL until a message is whole, and is then the caller's (wire_free). That message
 * is never a Piece. *out_is_piece says whether `frame` was one. After an error the connection is unusable. */
enum err pieces_take(struct buffer *pieces, const struct frame *frame, Wire__ToClient **out_message,
                     bool *out_is_piece);

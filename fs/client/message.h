/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends and receives messages over a link, one in each frame.
 */
#pragma once

#include "common/wire.h"
#include "fs/client/link.h"

/* A whole message, as an expression like those of request.h. */
#define TO_REPLICA(kind, field_, message) \
    WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_##kind, .field_ = (message))

/* Queues a message. If memory runs out, the link breaks at the next stream_hub_flush. */
void message_send(struct link *link, const Wire__ToReplica *message);

/* Unpacks the message of a frame into *out; free it with wire_free. Returns NULL on success, else a
 * phrase that describes the error. */
const char *message_take(const struct frame *frame, Wire__ToClient **out);

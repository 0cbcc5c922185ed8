/* SPDX-License-Identifier: Apache-2.0
 *
 * A link is one connection of a client to one replica. The link sends the hello as soon as it is connected. The main
 * link passes incoming messages and failures to attach.c. Other links pass them to probe.c or scout.c. All
 * do so from the event loop, never from within a function of this header.
 */
#pragma once

#include "common/net/stream.h"
#include "fs/client/client.h"

/* Builds a ToReplica message as an expression, like the macros of request.h. */
#define TO_REPLICA(kind, field_, message) \
    WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_##kind, .field_ = (message))

/* A link is counted in client->handles until it is freed, which happens at the last event of its stream. */
struct link {
    struct buffer pieces;  /* of a long frame that has partly arrived */
    struct stream *stream; /* stream_close closes the link */
    struct client *client;
};

/* Starts connecting to the server with this index. Returns NULL if a relay gets no descriptor or thread. */
struct link *link_open(struct client *client, size_t server);

/* These two functions queue a frame for the next stream_hub_flush. If it is too large, the link fails during that
 * flush. */
void link_send(struct link *link, const Wire__ToReplica *message);
void link_send_frame(struct link *link, const struct buffer *frame);

/* True if so many bytes are unsent that further calls should wait. */
bool link_is_full(const struct link *link);

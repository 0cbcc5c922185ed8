/* SPDX-License-Identifier: Apache-2.0
 *
 * A link is one connection of a client to one replica. It sends the hello as soon as it is connected. Its messages and
 * its failure go to attach.c or, for client->probe, to probe.c. They come from the loop, never from within a function
 * of this header.
 */
#pragma once

#include "fs/client/client.h"
#include "net/stream.h"

/* A whole message, as an expression like those of request.h. */
#define TO_REPLICA(kind, field_, message) \
    WIRE(ToReplica, to_replica, .body_case = WIRE__TO_REPLICA__BODY_##kind, .field_ = (message))

/* Counts in client->handles until the last event of its stream frees it. */
struct link {
    struct stream *stream; /* stream_close closes the link */
    struct client *client;
};

/* Starts connecting to the server with this index. `attempt` selects among the IP addresses of a host name. NULL: no
 * memory. */
struct link *link_open(struct client *client, size_t server, size_t attempt);

/* Both queue a frame for the next stream_hub_flush. If memory runs out, the link breaks at that flush. */
void link_send(struct link *link, const Wire__ToReplica *message);
void link_send_frame(struct link *link, const struct buffer *frame);

/* True if so many bytes are unsent that further calls should wait. */
bool link_is_full(const struct link *link);

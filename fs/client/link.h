/* SPDX-License-Identifier: Apache-2.0
 *
 * One connection to one replica: sends and receives frames. Knows nothing of messages, sessions and
 * calls. Runs on the loop's thread.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"
#include "net/stream.h"

#define LINK_HOST_BYTES 256u  /* a DNS name or the path of a socket */
#define LINK_PORT       2181u /* default client port, the same as ZooKeeper's */

struct link;

/* All callbacks come from the loop, never from within a function of this header. */
struct link_events {
    /* The connection is up. With a key, both sides have authenticated. */
    void (*connected)(void *arg, struct link *link);
    /* `frame` is valid during the callback, which may call link_close. */
    void (*frame)(void *arg, struct link *link, const struct frame *frame);
    /* The connection failed or broke; no more frames follow. The owner calls link_close. `reason`
     * is a phrase for a message. `refused`: the two sides do not agree on a key. */
    void (*broken)(void *arg, struct link *link, const char *reason, bool refused);
    /* Follows link_close, once the link is freed. */
    void (*released)(void *arg);
};

/* Checks the syntax of an address: HOST, HOST:PORT or unix:/PATH. ERR_INVALID: `error` gets a
 * message. */
enum err link_check(const char *address, struct buffer *error);

/* Starts connecting to an address that passed link_check. `attempt` selects among the IP addresses of a host name.
 * `key` is copied; NULL: no encryption. `events` must outlive the link. Returns NULL if memory runs out; `released` is
 * not called then. */
struct link *link_open(struct stream_hub *hub, const char *address, size_t attempt,
                       const struct tls_psk *key, const struct link_events *events, void *arg);

/* Queues bytes for the next stream_hub_flush. If memory runs out, the link breaks at that flush. */
void link_send(struct link *link, const void *bytes, size_t len);

/* Breaks the link at the next stream_hub_flush. For a message that could not be queued. */
void link_fail(struct link *link);

/* True if the other host has accepted the connection, even if it has not authenticated yet. */
bool link_is_reached(const struct link *link);

/* True if so many bytes are unsent that further calls should wait. */
bool link_is_full(const struct link *link);

/* Closes the link; only `released` follows. NULL is fine. */
void link_close(struct link *link);

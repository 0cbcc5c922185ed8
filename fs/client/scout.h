/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks for a replica that suits the client better than its own. Private to fs/client.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/wire.h"

struct client;

struct scout {
    struct link *link;    /* NULL between two visits */
    size_t server;        /* of the newest visit */
    uint64_t due_ms;      /* deadline of the visit, or else the start of the next one */
    unsigned comparisons; /* visits that found no emptier replica since the attach */
};

/* Call when the client's own link has worked. */
void scout_start(struct client *client);
/* When scout_tick is due next, or UINT64_MAX. */
uint64_t scout_due_ms(const struct client *client);
void scout_tick(struct client *client, uint64_t now_ms);
/* Handles the first message on the scout's link, which then closes or becomes the client's link. */
void scout_message(struct client *client, const Wire__ToClient *message);
/* Both end the visit, if there is one. After a failure the server is tried again soon. */
void scout_failed(struct client *client);
void scout_close(struct client *client);

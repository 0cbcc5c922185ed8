/* SPDX-License-Identifier: Apache-2.0
 *
 * Shares the log fairly among clients (docs/internals/replica.md, "Fair shares"). A client's commands wait here, in
 * their order, until it is their turn to become proposals. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/base/err.h"

struct client;
struct proposal;
struct replica;
struct tree_result;

/* client->share */
struct share {
    STAILQ_HEAD(, held) held; /* commands that wait for their turn */
    TAILQ_ENTRY(client) in_holding;
    uint64_t work_in_flight; /* of its proposals */
    uint64_t last_work;      /* of its newest applied command */
    uint64_t grown;          /* by how much the window exceeds its minimum */
    uint64_t lone_us;        /* time that a command takes without others before it; 0: unknown */
    uint64_t crowded_us;     /* when a command last went behind others */
};

/* clients->shares */
struct shares {
    TAILQ_HEAD(, client) holding; /* the clients that have held commands */
    size_t held_count;
    size_t held_bytes;
    uint64_t growth_bytes; /* of all held commands and proposals */
};

/* Makes the command a proposal, now or when it is its turn. Copies `proposal`, and counts it against its client. */
void share_submit(struct replica *replica, const struct proposal *proposal);

/* Call one of these before a proposal is removed from the table: share_applied if it has a result. */
void share_release(struct replica *replica, const struct proposal *proposal);
void share_applied(struct replica *replica, const struct proposal *proposal,
                   const struct tree_result *result);

/* Drops the held commands of a client that has disconnected, and releases its proposals. */
void share_client_closed(struct replica *replica, struct client *client);

/* Makes proposals of the commands whose turn has come. */
void shares_iteration(struct replica *replica);

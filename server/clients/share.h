/* SPDX-License-Identifier: Apache-2.0
 *
 * Shares the log fairly among clients (docs/internals/consensus.md, "Fair shares"). A client's commands wait here, in
 * their order, until it is their turn to become proposals. Event loop thread only.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/queue.h>

#include "common/err.h"

struct client;
struct proposal;
struct replica;
struct session;
struct tree_result;

/* client->share */
struct share {
    STAILQ_HEAD(, held) held; /* commands that wait for their turn */
    TAILQ_ENTRY(client) in_holding;
    uint64_t work_in_flight; /* of its proposals */
    uint64_t last_work;      /* of its newest applied command */
    /* A burst lasts while the client has proposals. */
    uint64_t burst_ms;   /* when the burst began */
    uint64_t burst_work; /* work that was applied in this burst at the expense of other sessions */
    uint64_t rest_until_ms; /* the next burst must not begin earlier */
};

/* clients->shares */
struct shares {
    TAILQ_HEAD(, client) holding; /* the clients that have held commands */
    size_t held_count;
    size_t held_bytes;
    uint64_t growth_bytes;  /* of all held commands and proposals */
    uint64_t light_session; /* the last session that made a light change; 0: none */
    uint64_t light_ms;
    uint64_t earlier_light_ms; /* the last light change of a session before that one */
};

/* Makes the command a proposal, now or when it is its turn. Copies `proposal`, and counts it against its client. Fails
 * with ERR_MEMORY, and then changes nothing. */
enum err share_submit(struct replica *replica, const struct proposal *proposal);

/* Call before a proposal is removed from the table. */
void share_release(struct replica *replica, const struct proposal *proposal);

/* Call for every applied command of any session, before its proposal is removed. */
void share_applied(struct replica *replica, struct session *session,
                   const struct tree_result *result);

/* Drops the held commands of a client that has disconnected, and releases its proposals. */
void share_client_closed(struct replica *replica, struct client *client);

/* Makes proposals of the commands whose turn has come. Returns the time of the next call, or UINT64_MAX. */
uint64_t shares_turn(struct replica *replica);

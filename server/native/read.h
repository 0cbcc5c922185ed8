/* SPDX-License-Identifier: Apache-2.0
 *
 * Declarations that the handlers of reads share.
 */
#pragma once

#include "server/base/state.h"
#include "server/native/native.h"

struct tree_address read_address(const Wire__Address *at);
/* request_identity for a read; points into `claimed`. */
struct tree_identity read_identity(const struct client *client, const Wire__Identity *claimed);
/* Starts the Answer of a read. `grant` is the number of its promises; 0: none. */
Wire__Answer read_answer(const struct replica *replica, const Wire__Request *request,
                         uint64_t grant);
/* Starts the Answer of a read of this node, with a grant of promises unless the node was read from a history. */
Wire__Answer read_node_answer(const struct replica *replica, struct client *client,
                              const Wire__Request *request, const Wire__Address *at);
/* If a quota applies to the node, fills in `out` and attaches it to the answer. */
void read_quota(struct replica *replica, uint64_t ino, Wire__Quota *out, Wire__Answer *answer);

/* ---- locks.c ---- */

void read_locks(struct replica *replica, struct client *client, const Wire__Request *request);
void read_slow(struct replica *replica, struct client *client, const Wire__Request *request);

/* ---- keys.c ---- */

void read_keys(struct replica *replica, struct client *client, const Wire__Request *request);

/* ---- read_history.c ---- */

void read_history(struct replica *replica, struct client *client, const Wire__Request *request);
void read_log(struct replica *replica, struct client *client, const Wire__Request *request);

/* ---- read_rollout.c ---- */

void read_rollout(struct replica *replica, struct client *client, const Wire__Request *request);

/* ---- read_lists.c ---- */

void read_xattrs(struct replica *replica, struct client *client, const Wire__Request *request);
void read_children(struct replica *replica, struct client *client, const Wire__Request *request);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Statistics of ZooKeeper clients. Include it through zk_internal.h.
 */
#pragma once

#include "server/base/state.h"

struct zk_client;

/* Latencies, in ms. */
struct zk_latency {
    uint64_t count;
    uint64_t total;
    uint64_t min;
    uint64_t max;
};

/* Counters of one connection, or of all connections since the start. The four-letter words crst and srst reset them. */
struct zk_counts {
    uint64_t received; /* packets */
    uint64_t sent;
    struct zk_latency latency;
};

/* The last answered request of a connection, as `cons` shows it. */
struct zk_last {
    int32_t type;  /* type of the request; 0: none yet */
    int64_t xid;   /* -1: none yet */
    uint64_t zxid; /* -1: none yet */
    uint64_t answered_ms;
    uint64_t latency_ms;
};

#define ZK_LAST_NONE ((struct zk_last){.xid = -1, .zxid = UINT64_MAX})

/* Sizes in bytes. */
struct zk_sizes {
    bool any; /* a size has been recorded */
    uint64_t last;
    uint64_t min;
    uint64_t max;
};

void zk_count_received(struct replica *replica, struct client *client, size_t bytes);
void zk_count_sent(struct replica *replica, struct client *client, size_t bytes);
/* Records the answer to a request that arrived at `arrived_ms`. */
void zk_count_answer(struct replica *replica, struct client *client, int32_t xid, int32_t type,
                     uint64_t arrived_ms);
/* Counts a new connection against its address. Unix sockets are not counted. Fails with ERR_LIMIT if the address has
 * too many connections. */
enum err zk_address_take(struct zk *zk, struct client *client);
void zk_address_release(struct zk *zk, struct zk_client *client);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Statistics of ZooKeeper clients. Include it through zk_internal.h.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/buffer.h"
#include "common/err.h"

struct client;
struct replica;
struct zk;
struct zk_client;

/* Latencies, in ms. */
struct zk_latency {
    uint64_t count;
    uint64_t total;
    uint64_t min;
    uint64_t max;
};

/* Counters of one connection, or of all connections since the start. crst and srst reset them. */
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

/* Sizes in bytes. */
struct zk_sizes {
    bool any;
    uint64_t last;
    uint64_t min;
    uint64_t max;
};

/* An address that clients are connected from. */
struct zk_address;

void zk_count_received(struct replica *replica, struct client *client, size_t bytes);
void zk_count_sent(struct replica *replica, struct client *client, size_t bytes);
/* Records the answer to a request that arrived at `came_ms`. */
void zk_count_answer(struct replica *replica, struct client *client, int32_t xid, int32_t type,
                     uint64_t came_ms);
void zk_count_reset_client(struct zk_client *zk);
void zk_count_reset(struct zk *zk);
/* Appends the average latency in ZooKeeper's format: one to four decimal places. */
enum err zk_put_average(struct buffer *out, const struct zk_latency *latency);
/* ZooKeeper's short name of the last operation; "NA" if there is none. */
const char *zk_last_operation(const struct zk_last *last);
/* Counts a new connection against its address; unix sockets are not counted. ERR_LIMIT: the address has too many
 * connections; ERR_MEMORY. */
enum err zk_address_take(struct zk *zk, struct client *client);
void zk_address_release(struct zk *zk, struct zk_client *client);

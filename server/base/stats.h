/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of a replica. Each module records its own work, and server/http shows the result.
 */
#pragma once

#include <stdint.h>

#include "common/host/histogram.h"

/* greater than the highest field number in Op (wire.proto) */
#define STATS_OPERATIONS 32u
#define STATS_READS      33u              /* greater than the highest field number of a read */
#define STATS_SLOW       16u              /* slow changes that are remembered */
#define STATS_SLOW_US    UINT64_C(100000) /* a change that takes this long is slow */
#define STATS_LARGE      8u               /* large directories that are remembered */
#define STATS_LARGE_MIN  1000u            /* minimum number of children of a large directory */

/* A change that was slow. */
struct stats_slow {
    uint64_t at_ms;      /* monotonic; 0: none */
    uint64_t us;         /* time from the request's arrival to its answer */
    uint64_t offered_us; /* time from the arrival until the change was offered to a leader */
    /* time from that offer until this replica knew that a majority had saved the change */
    uint64_t agreed_us;
    uint64_t ino;       /* the changed node */
    uint32_t operation; /* field number of the operation in message Op (wire.proto) */
    char client[128];   /* the client's address */
};

/* A directory that has many children. */
struct stats_large {
    uint64_t ino;
    uint64_t children;
};

/* Durations since the start, as ZooKeeper's monitors expect them. */
struct stats_summary {
    uint64_t count;
    uint64_t total_us;
    uint64_t min_us;
    uint64_t max_us;
};

static inline void stats_summary_add(struct stats_summary *summary, uint64_t us)
{
    if (summary->count == 0 || us < summary->min_us) {
        summary->min_us = us;
    }
    if (us > summary->max_us) {
        summary->max_us = us;
    }
    summary->count++;
    summary->total_us += us;
}

struct stats {
    uint64_t proposals;         /* entries that were handed to the log */
    uint64_t commits;           /* entries that were applied */
    struct stats_summary syncs; /* the durations of `sync` */
    /* For a replica, an election lasts from its start or the loss of its leader until it knows a leader. */
    uint64_t elections_begun;
    uint64_t election_begin_ms;
    struct stats_summary elections; /* those that have ended */
    struct histogram sync;          /* write and fdatasync of each log group */
    /* on a leader: the time from appending a log entry until a majority has saved the entry */
    struct histogram commit;
    struct histogram apply; /* applying each group of committed entries */
    /* latency of our clients' changes, indexed by field number in Op */
    struct histogram operation[STATS_OPERATIONS];
    uint64_t reads; /* requests that change nothing */
    /* latency of 1 read in 16, indexed by field number in Request */
    struct histogram read[STATS_READS];
    /* when this replica began to apply the newest group of committed entries */
    uint64_t apply_begin_us;
    struct stats_slow slow[STATS_SLOW]; /* a ring buffer; slow_next is the next slot */
    uint32_t slow_next;
    /* The largest directories among those that have changed. A slot with 0 children is unused. */
    struct stats_large large[STATS_LARGE];
};

/* Returns the i-th newest slow change, counting from 0. If there is no such change, at_ms in the result is 0. */
static inline const struct stats_slow *stats_slow(const struct stats *stats, uint32_t i)
{
    return &stats->slow[(stats->slow_next - 1 - i) % STATS_SLOW];
}

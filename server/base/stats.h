/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of a replica. Each module records its own work, and server/http shows the result.
 */
#pragma once

#include <stdint.h>

#include "common/histogram.h"

#define STATS_OPERATIONS 32u              /* more than the highest number in Op of wire.proto */
#define STATS_READS      32u              /* more than the highest number in Request */
#define STATS_SLOW       16u              /* slow changes that are remembered */
#define STATS_SLOW_US    UINT64_C(100000) /* a change that takes this long is slow */
#define STATS_LARGE      8u               /* large directories that are remembered */
#define STATS_LARGE_MIN  1000u            /* children of a large directory */

/* A change that was slow. */
struct stats_slow {
    uint64_t at_ms;      /* monotonic; 0: none */
    uint64_t us;         /* from its arrival to its answer */
    uint64_t offered_us; /* part of `us` until a leader had the change */
    uint64_t agreed_us;  /* next part, until this replica knew that a majority had it on disk */
    uint64_t ino;        /* the changed node */
    uint32_t operation;  /* field number in Op of wire.proto */
    char client[128];    /* the client's address */
};

/* A directory that has many children. */
struct stats_large {
    uint64_t ino;
    uint64_t children;
};

struct stats {
    struct histogram sync;                        /* write and fdatasync of each log group */
    struct histogram commit;                      /* on a leader: from the append to a majority */
    struct histogram apply;                       /* applying each group of committed entries */
    struct histogram operation[STATS_OPERATIONS]; /* changes of our clients, by number in Op */
    uint64_t reads;                               /* requests that change nothing */
    struct histogram read[STATS_READS];           /* samples 1 read in 16, by number in Request */
    /* when applying the newest group of committed entries began */
    uint64_t apply_begin_us;
    struct stats_slow slow[STATS_SLOW]; /* a ring: the next one goes to slow_next */
    uint32_t slow_next;
    /* the largest directories that have changed; children 0: unused */
    struct stats_large large[STATS_LARGE];
};

/* Returns the i-th newest slow change, from 0. Its at_ms is 0 if there were fewer. */
static inline const struct stats_slow *stats_slow(const struct stats *stats, uint32_t i)
{
    return &stats->slow[(stats->slow_next - 1 - i) % STATS_SLOW];
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of a replica. Each module records its own work, and server/http shows the result.
 */
#ifndef QUORUMFS_SERVER_BASE_STATS_H
#define QUORUMFS_SERVER_BASE_STATS_H

#include <stdint.h>

#include "common/histogram.h"

#define STATS_OPERATIONS 32u              /* more than the highest number in Op of wire.proto */
#define STATS_READS      32u              /* likewise for Request */
#define STATS_SLOW       16u              /* slow changes that are remembered */
#define STATS_SLOW_US    UINT64_C(100000) /* a change is slow from here on */
#define STATS_LARGE      8u               /* large directories that are remembered */
#define STATS_LARGE_MIN  1000u            /* children of a large directory */

/* A change that was slow. */
struct stats_slow {
    uint64_t at_ms;      /* monotonic; 0: none */
    uint64_t us;         /* from its arrival to its answer */
    uint64_t offered_us; /* the part until a leader had it */
    uint64_t
        agreed_us; /* the part from then until this replica knew that a majority has it on disk */
    uint64_t ino;  /* of the node */
    uint32_t operation; /* number in Op */
    char client[128];   /* address */
};

/* A directory that has many children. */
struct stats_large {
    uint64_t ino;
    uint64_t children;
};

struct stats {
    struct histogram sync;                        /* groups of the log: write and fdatasync */
    struct histogram commit;                      /* on a leader: from the append to a majority */
    struct histogram apply;                       /* groups of committed entries */
    struct histogram operation[STATS_OPERATIONS]; /* changes of our clients, by number in Op */
    uint64_t reads;                               /* requests that change nothing */
    struct histogram read[STATS_READS];           /* samples 1 read in 16, by number in Request */
    uint64_t apply_begin_us;                      /* of the newest group of committed entries */
    struct stats_slow slow[STATS_SLOW];           /* a ring: the next one goes to slow_next */
    uint32_t slow_next;
    struct stats_large
        large[STATS_LARGE]; /* the largest directories that have changed; children 0: unused */
};

/* Returns the i-th newest slow change, from 0. Its at_ms is 0 if there were fewer. */
static inline const struct stats_slow *stats_slow(const struct stats *stats, uint32_t i)
{
    return &stats->slow[(stats->slow_next - 1 - i) % STATS_SLOW];
}

/* Records a directory's current number of children. */
void stats_note_directory(struct stats *stats, uint64_t ino, uint64_t children);

#endif

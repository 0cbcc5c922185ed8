/* SPDX-License-Identifier: Apache-2.0
 *
 * The metrics of a replica. Each part records its own work, and server/http shows the result.
 */
#ifndef QUORUMFS_SERVER_BASE_FIGURES_H
#define QUORUMFS_SERVER_BASE_FIGURES_H

#include <stdint.h>

#include "common/histogram.h"

#define FIGURES_OPERATIONS 32u              /* more than the highest number in Op of wire.proto */
#define FIGURES_READS      32u              /* likewise for Request */
#define FIGURES_SLOW       16u              /* slow changes that are remembered */
#define FIGURES_SLOW_US    UINT64_C(100000) /* a change is slow from here on */
#define FIGURES_LARGE      8u               /* large directories that are remembered */
#define FIGURES_LARGE_MIN  1000u            /* children of a large directory */

/* A change that was slow. */
struct figures_slow {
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
struct figures_large {
    uint64_t ino;
    uint64_t children;
};

struct figures {
    struct histogram sync;                          /* groups of the log: write and fdatasync */
    struct histogram commit;                        /* on a leader: from the append to a majority */
    struct histogram apply;                         /* groups of committed entries */
    struct histogram operation[FIGURES_OPERATIONS]; /* changes of our clients, by number in Op */
    uint64_t reads;                                 /* requests that change nothing */
    struct histogram read[FIGURES_READS];           /* samples 1 read in 16, by number in Request */
    uint64_t apply_begin_us;                        /* of the newest group of committed entries */
    struct figures_slow slow[FIGURES_SLOW];         /* a ring: the next one goes to slow_next */
    uint32_t slow_next;
    struct figures_large
        large[FIGURES_LARGE]; /* the largest directories that have changed; children 0: unused */
};

/* Returns the i-th newest slow change, from 0. Its at_ms is 0 if there were fewer. */
static inline const struct figures_slow *figures_slow(const struct figures *figures, uint32_t i)
{
    return &figures->slow[(figures->slow_next - 1 - i) % FIGURES_SLOW];
}

/* Records a directory's current number of children. */
void figures_note_directory(struct figures *figures, uint64_t ino, uint64_t children);

#endif

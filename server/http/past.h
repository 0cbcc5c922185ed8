/* SPDX-License-Identifier: Apache-2.0
 *
 * Rates and latencies of the last minutes, for the plots of the status page.
 */
#ifndef QUORUMFS_HTTP_PAST_H
#define QUORUMFS_HTTP_PAST_H

#include <stddef.h>
#include <stdint.h>

#include "common/histogram.h"

struct replica;

#define PAST_STEP_MS 5000u
#define PAST_STEPS   120u /* ten minutes */

struct past_step {
    uint64_t changes; /* by this replica's clients in this step */
    uint64_t reads;
    uint64_t change_us; /* 99th percentile of the latency of changes */
    uint64_t sync_us;
};

struct past {
    struct past_step step[PAST_STEPS]; /* a ring; the next slot is count % PAST_STEPS */
    size_t count;                      /* steps recorded so far */
    struct histogram changes;          /* totals as of the last step */
    struct histogram sync;
    uint64_t reads;
};

/* Records a step. Call every PAST_STEP_MS. */
void past_take(struct past *past, const struct replica *replica);

#endif

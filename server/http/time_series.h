/* SPDX-License-Identifier: Apache-2.0
 *
 * Rates and latencies of the last minutes, for the plots of the status page.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "common/host/histogram.h"

struct replica;

#define TIME_SERIES_STEP_MS 5000u
#define TIME_SERIES_STEPS   120u /* ten minutes */

struct time_series_step {
    uint64_t changes; /* changes by this replica's clients in this step */
    uint64_t reads;
    uint64_t change_us; /* 99th percentile of the latency of changes */
    uint64_t sync_us;
};

struct time_series {
    /* A ring buffer. The next slot is count % TIME_SERIES_STEPS. */
    struct time_series_step step[TIME_SERIES_STEPS];
    size_t count;             /* steps recorded so far */
    struct histogram changes; /* totals as of the last step */
    struct histogram sync;
    uint64_t reads;
};

/* Records a step. Call every TIME_SERIES_STEP_MS. */
void time_series_take(struct time_series *series, const struct replica *replica);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Records rates and latencies in a ring buffer. Each step covers the time since the previous step.
 */
#include "server/http/time_series.h"

#include "server/base/state.h"

/* Merges the histograms of all kinds of changes. */
static struct histogram changes_of(const struct stats *stats)
{
    struct histogram all = {.total_us = 0};

    for (size_t i = 0; i < STATS_OPERATIONS; i++) {
        histogram_join(&all, &stats->operation[i]);
    }
    return all;
}

void time_series_take(struct time_series *series, const struct replica *replica)
{
    const struct stats *stats = &replica->stats;
    const struct histogram changes = changes_of(stats);
    const struct histogram new_changes = histogram_since(&changes, &series->changes);
    const struct histogram new_syncs = histogram_since(&stats->sync, &series->sync);

    series->step[series->count++ % TIME_SERIES_STEPS] = (struct time_series_step){
        .changes = histogram_count(&new_changes),
        .reads = stats->reads - series->reads,
        .change_us = histogram_quantile_us(&new_changes, 0.99),
        .sync_us = histogram_quantile_us(&new_syncs, 0.99),
    };
    series->changes = changes;
    series->sync = stats->sync;
    series->reads = stats->reads;
}

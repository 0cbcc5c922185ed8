/* SPDX-License-Identifier: Apache-2.0
 *
 * Records the rates and latencies since the previous step in a ring.
 */
#include "server/http/past.h"

#include "server/base/state.h"

/* Merges the histograms of all kinds of changes. */
static struct histogram changes_of(const struct figures *figures)
{
    struct histogram all = {.total_us = 0};

    for (size_t i = 0; i < FIGURES_OPERATIONS; i++) {
        histogram_join(&all, &figures->operation[i]);
    }
    return all;
}

void past_take(struct past *past, const struct replica *replica)
{
    const struct figures *figures = &replica->figures;
    const struct histogram changes = changes_of(figures);
    const struct histogram new_changes = histogram_since(&changes, &past->changes);
    const struct histogram new_syncs = histogram_since(&figures->sync, &past->sync);

    past->step[past->count++ % PAST_STEPS] = (struct past_step){
        .changes = histogram_count(&new_changes),
        .reads = figures->reads - past->reads,
        .change_us = histogram_quantile_us(&new_changes, 0.99),
        .sync_us = histogram_quantile_us(&new_syncs, 0.99),
    };
    past->changes = changes;
    past->sync = figures->sync;
    past->reads = figures->reads;
}

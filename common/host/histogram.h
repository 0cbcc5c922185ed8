/* SPDX-License-Identifier: Apache-2.0
 *
 * A histogram of durations. The counts only grow, so the difference of two copies describes the period between the
 * copies. Not thread safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define HISTOGRAM_BUCKETS 18u /* from 100 us to 13 s */

struct histogram {
    /* durations in (histogram_bound_us(i - 1), histogram_bound_us(i)] */
    uint64_t bucket[HISTOGRAM_BUCKETS];
    uint64_t longer; /* durations above the last bound */
    uint64_t total_us;
};

/* The longest time that bucket `i` counts. */
static inline uint64_t histogram_bound_us(size_t i)
{
    return UINT64_C(100) << i;
}

void histogram_add(struct histogram *histogram, uint64_t us);
uint64_t histogram_count(const struct histogram *histogram);
/* Adds the counts of `from` to `to`. */
void histogram_join(struct histogram *to, const struct histogram *from);
/* Returns the counts added since `before`, an earlier copy. */
struct histogram histogram_since(const struct histogram *now, const struct histogram *before);
/* Returns the upper bound of the bucket that holds the quantile `part` (0 to 1); 0 if the histogram is empty. */
uint64_t histogram_quantile_us(const struct histogram *histogram, double part);

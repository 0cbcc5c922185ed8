/* SPDX-License-Identifier: Apache-2.0
 *
 * A histogram of durations with buckets that double in size.
 */
#include "common/host/histogram.h"

void histogram_add(struct histogram *histogram, uint64_t us)
{
    size_t i = 0;

    while (i < HISTOGRAM_BUCKETS && us > histogram_bound_us(i)) {
        i++;
    }
    *(i < HISTOGRAM_BUCKETS ? &histogram->bucket[i] : &histogram->longer) += 1;
    histogram->total_us += us;
}

uint64_t histogram_count(const struct histogram *histogram)
{
    uint64_t count = histogram->longer;

    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        count += histogram->bucket[i];
    }
    return count;
}

void histogram_join(struct histogram *to, const struct histogram *from)
{
    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        to->bucket[i] += from->bucket[i];
    }
    to->longer += from->longer;
    to->total_us += from->total_us;
}

struct histogram histogram_since(const struct histogram *now, const struct histogram *before)
{
    struct histogram since = {.longer = now->longer - before->longer,
                              .total_us = now->total_us - before->total_us};

    for (size_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        since.bucket[i] = now->bucket[i] - before->bucket[i];
    }
    return since;
}

uint64_t histogram_quantile_us(const struct histogram *histogram, double part)
{
    double wanted = (double)histogram_count(histogram) * part;
    uint64_t count = 0;
    size_t i = 0;

    if (wanted <= 0) {
        return 0;
    }
    for (; i < HISTOGRAM_BUCKETS; i++) {
        count += histogram->bucket[i];
        if ((double)count >= wanted) {
            break;
        }
    }
    /* A duration above the last bound is reported as twice that bound. */
    return histogram_bound_us(i);
}

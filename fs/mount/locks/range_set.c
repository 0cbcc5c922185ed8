/* SPDX-License-Identifier: Apache-2.0
 *
 * An unordered array of ranges, which overlap only after the array has been full.
 */
#include "fs/mount/locks/range_set.h"

#include <sys/param.h>

static void append(struct range_set *set, uint64_t start, uint64_t end)
{
    if (set->count < RANGE_SET_MAX) {
        set->ranges[set->count++] = (struct range){start, end};
        return;
    }
    struct range *last = &set->ranges[RANGE_SET_MAX - 1];
    *last = (struct range){MIN(last->start, start), MAX(last->end, end)};
}

void range_set_add(struct range_set *set, uint64_t start, uint64_t end)
{
    range_set_remove(set, start, end);
    append(set, start, end);
}

void range_set_remove(struct range_set *set, uint64_t start, uint64_t end)
{
    const struct range_set before = *set;
    set->count = 0;
    for (uint32_t i = 0; i < before.count; i++) {
        const struct range *range = &before.ranges[i];
        if (range->start < start) {
            append(set, range->start, MIN(range->end, start - 1));
        }
        if (range->end > end) {
            append(set, MAX(range->start, end + 1), range->end);
        }
    }
}

bool range_set_overlaps(const struct range_set *set, uint64_t start, uint64_t end)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->ranges[i].start <= end && start <= set->ranges[i].end) {
            return true;
        }
    }
    return false;
}

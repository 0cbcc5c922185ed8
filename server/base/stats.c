/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the list of the largest directories.
 */
#include "server/base/stats.h"

#include <stddef.h>

void stats_note_directory(struct stats *stats, uint64_t ino, uint64_t children)
{
    struct stats_large *to = &stats->large[0];

    for (size_t i = 0; i < STATS_LARGE; i++) {
        struct stats_large *large = &stats->large[i];
        if (large->ino == ino && large->children != 0) {
            large->children = children;
            return;
        }
        to = large->children < to->children ? large : to;
    }
    if (children > to->children) {
        *to = (struct stats_large){.ino = ino, .children = children};
    }
}

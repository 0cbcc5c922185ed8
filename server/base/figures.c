/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the list of the largest directories.
 */
#include "server/base/figures.h"

#include <stddef.h>

void figures_note_directory(struct figures *figures, uint64_t ino, uint64_t children)
{
    struct figures_large *to = &figures->large[0];

    for (size_t i = 0; i < FIGURES_LARGE; i++) {
        struct figures_large *large = &figures->large[i];
        if (large->ino == ino && large->children != 0) {
            large->children = children;
            return;
        }
        to = large->children < to->children ? large : to;
    }
    if (children > to->children) {
        *to = (struct figures_large){.ino = ino, .children = children};
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The capacity of an array at least doubles, so that n appends cost O(n).
 */
#include "common/base/array.h"

#include <sys/param.h>

#define CAPACITY_MIN 16u

void *array_grow(void *items, size_t *capacity, size_t needed, size_t item_bytes)
{
    if (needed <= *capacity) {
        return items;
    }
    size_t grown = MAX(MAX(needed, 2 * *capacity), CAPACITY_MIN);
    size_t bytes = 0;
    void *moved = __builtin_mul_overflow(grown, item_bytes, &bytes) ? NULL : realloc(items, bytes);
    if (moved == NULL) {
        return items;
    }
    *capacity = grown;
    return moved;
}

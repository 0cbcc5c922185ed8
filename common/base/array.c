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
    *capacity = MAX(MAX(needed, 2 * *capacity), CAPACITY_MIN);
    return xreallocarray(items, *capacity, item_bytes);
}

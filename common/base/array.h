/* SPDX-License-Identifier: Apache-2.0
 *
 * A growable array of any type. A zeroed array is empty. The macros evaluate `array` several times. Not thread safe.
 *
 *     ARRAY(uint64_t) inos = {0};
 *     ARRAY_APPEND(&inos, 7);
 *     for (size_t i = 0; i < inos.count; i++) { use(inos.items[i]); }
 *     ARRAY_DONE(&inos);
 */
#pragma once

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/memory.h"

/* Defines `struct name`, for an array that is passed or assigned. */
#define NAMED_ARRAY(name, type)                                   \
    struct name {                                                 \
        typeof(type) *items; /* owned; an append may move them */ \
        size_t count;                                             \
        size_t capacity;                                          \
    }
#define ARRAY(type) NAMED_ARRAY(, type)

/* Makes room for `needed` items in all, also where the pointer and its capacity are fields of another struct. */
#define ARRAY_GROW(items, capacity, needed) \
    ((void)((items) = array_grow(items, &(capacity), needed, sizeof(typeof(*(items))))))

#define ARRAY_APPEND(array, ...)                                        \
    (ARRAY_GROW((array)->items, (array)->capacity, (array)->count + 1), \
     (array)->items[(array)->count] = (__VA_ARGS__), (void)(array)->count++)

/* Frees the items. The array is then empty. */
#define ARRAY_DONE(array) (free((array)->items), (void)(*(array) = (typeof(*(array))){0}))

/* Only for ARRAY_GROW. Returns the items at their new address. */
void *array_grow(void *items, size_t *capacity, size_t needed, size_t item_bytes);

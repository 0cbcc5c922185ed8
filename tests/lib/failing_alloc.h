/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes allocations fail. A test that includes this file must be linked with
 * -Wl,--wrap=malloc,--wrap=calloc,--wrap=realloc,--wrap=strdup.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

static struct failing_alloc {
    size_t nth;     /* counts down to the allocation that fails; 0: none fails */
    bool later_too; /* all allocations after that one fail as well */
} failing_alloc;

static bool allocation_fails(void)
{
    if (failing_alloc.nth == 1 && failing_alloc.later_too) {
        return true;
    }
    return failing_alloc.nth != 0 && --failing_alloc.nth == 0;
}

/* NOLINTBEGIN(bugprone-macro-parentheses): the arguments are parts of a declaration. */
#define WRAP_ALLOCATOR(name, parameters, arguments)                 \
    void *__real_##name parameters;                                 \
    void *__wrap_##name parameters;                                 \
    void *__wrap_##name parameters                                  \
    {                                                               \
        return allocation_fails() ? NULL : __real_##name arguments; \
    }
/* NOLINTEND(bugprone-macro-parentheses) */

WRAP_ALLOCATOR(malloc, (size_t size), (size))
WRAP_ALLOCATOR(calloc, (size_t count, size_t size), (count, size))
WRAP_ALLOCATOR(realloc, (void *old, size_t size), (old, size))
WRAP_ALLOCATOR(strdup, (const char *text), (text))

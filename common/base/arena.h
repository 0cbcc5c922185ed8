/* SPDX-License-Identifier: Apache-2.0
 *
 * glibc's obstack, for many small objects that are freed together. Include this header in place of <obstack.h>.
 */
#pragma once

#include <obstack.h>

#include "common/base/memory.h"

#define obstack_chunk_alloc xmalloc
#define obstack_chunk_free  free

/* Returns `bytes` of the arena, at most INT_MAX.
 *
 * glibc's macro aligns a pointer by adding to NULL, which clang's sanitizer reports. */
__attribute__((no_sanitize("pointer-overflow"))) static inline void *
arena_alloc(struct obstack *arena, size_t bytes)
{
    return obstack_alloc(arena, (int)bytes);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Allocation cannot fail: without memory, the program says so and ends. So each size that comes from a client or a file must meet
 * a limit before it gets here. Any thread may call these functions, and `free` releases their results.
 */
#pragma once

#include <stdarg.h>
#include <stdlib.h>

#define MEMORY_RESULT __attribute__((returns_nonnull, warn_unused_result))

/* These work like their namesakes in the C library, but never return NULL, not even for 0 bytes. */
MEMORY_RESULT void *xmalloc(size_t bytes) __attribute__((malloc));
MEMORY_RESULT void *xcalloc(size_t count, size_t item_bytes) __attribute__((malloc));
MEMORY_RESULT void *xreallocarray(void *old, size_t count, size_t item_bytes);
MEMORY_RESULT char *xstrdup(const char *text);
MEMORY_RESULT char *xstrndup(const char *text, size_t len_max);

/* Returns a copy of the bytes, followed by a NUL. `bytes` may be NULL if `len` is 0. */
MEMORY_RESULT void *xmemdup(const void *bytes, size_t len);

/* Return the formatted text. */
MEMORY_RESULT char *xprintf(const char *format, ...) __attribute__((format(printf, 1, 2)));
MEMORY_RESULT char *xvprintf(const char *format, va_list arguments)
    __attribute__((format(printf, 1, 0)));

/* Returns the result of a library function that gives NULL only for a lack of memory. */
MEMORY_RESULT void *memory_or_end(void *memory);

/* Ends the program. By default it logs the event `out_of_memory` and aborts, as after a failed CHECK. */
_Noreturn void memory_exhausted(void);

/* Replaces that default. `end` must not return, and must allocate nothing. Call this before any thread starts. */
void memory_set_end(void (*end)(void));

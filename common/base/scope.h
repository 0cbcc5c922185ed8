/* SPDX-License-Identifier: Apache-2.0
 *
 * Lets a function return at its first error, while its variables clean up after themselves:
 *
 *     AUTO(buffer_done) struct buffer text = {0};
 *     TRY(read_text(path, &text));
 *     return parse(&text, out);
 *
 * Initialise such a variable where it is declared. A longjmp skips the cleanup, so server/tree must not use AUTO.
 */
#pragma once

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/err.h"

/* Returns the error of the call, if it has one. */
#define TRY(...)                        \
    do {                                \
        enum err tried = (__VA_ARGS__); \
        if (tried != ERR_OK) {          \
            return tried;               \
        }                               \
    } while (0)

/* Calls done(&variable) when the variable goes out of scope. */
#define AUTO(done) __attribute__((cleanup(done)))

/* For a pointer of any type that `free` releases. */
#define AUTO_FREE AUTO(scope_free)

/* For a descriptor, or a negative number. Preserves errno, and ignores the result of `close`. */
#define AUTO_CLOSE AUTO(scope_close)

/* Yields the value of an AUTO_FREE variable, which then no longer owns it. */
#define TAKE(pointer)                      \
    __extension__({                        \
        typeof(pointer) taken = (pointer); \
        (pointer) = NULL;                  \
        taken;                             \
    })

static inline void scope_free(const void *variable)
{
    free(*(void *const *)variable);
}

static inline void scope_close(const int *fd)
{
    int error = errno;

    if (*fd >= 0) {
        (void)close(*fd);
    }
    errno = error;
}

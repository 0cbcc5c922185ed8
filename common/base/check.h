/* SPDX-License-Identifier: Apache-2.0
 *
 * CHECK asserts a condition that is always true unless quorumfs has a bug. It is active in release builds too. Never
 * use CHECK on external input. Reject bad input with an error instead.
 */
#pragma once

#include <stdint.h>

/* Writes the source location and the compared values to stderr, and aborts. Any thread may call this. */
_Noreturn void check_failed(const char *file, int line, const char *what, int64_t a, int64_t b);

#define CHECK(condition)                                        \
    do {                                                        \
        if (!(condition)) {                                     \
            check_failed(__FILE__, __LINE__, #condition, 0, 0); \
        }                                                       \
    } while (0)

/* Compares two integers. If the check fails, prints both values. */
#define CHECK_OP(a, op, b)                                                                   \
    do {                                                                                     \
        if (!((a)op(b))) {                                                                   \
            check_failed(__FILE__, __LINE__, #a " " #op " " #b, (int64_t)(a), (int64_t)(b)); \
        }                                                                                    \
    } while (0)

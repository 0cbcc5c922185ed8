/* SPDX-License-Identifier: Apache-2.0
 *
 * The answer to a question about another process.
 */
#pragma once

#include <stdbool.h>

/* A query for a value answers YES if it has set the value, and NO if the thread has exited. The value is 0 unless the
 * answer is YES. */
enum answer {
    ANSWER_NO,
    ANSWER_YES,
    /* This mount can never tell: the process is in another pid namespace, or /proc hides it. The manual says what holds
     * then (docs/internals/mount.md, "The mount looks into /proc"). */
    ANSWER_HIDDEN,
    /* /proc has not answered this time. Ask again, wait or fail. Never drop a condition, publish a file or free a lock. */
    ANSWER_UNKNOWN,
};

static inline enum answer answer_of(bool holds)
{
    return holds ? ANSWER_YES : ANSWER_NO;
}

/* Tells whether one of two things holds. UNKNOWN outranks HIDDEN, because a later answer may be YES. */
static inline enum answer answer_or(enum answer a, enum answer b)
{
    static const unsigned ranks[] = {
        [ANSWER_NO] = 0, [ANSWER_HIDDEN] = 1, [ANSWER_UNKNOWN] = 2, [ANSWER_YES] = 3};
    return ranks[a] > ranks[b] ? a : b;
}

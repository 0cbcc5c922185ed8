/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that the history of one register is linearizable. No value may be written twice. This restriction lets the
 * check run in O(n log n) (Gibbons and Korach, "Testing Shared Memories", 1997).
 *
 * The cluster of a value consists of its write and all reads that returned it. Let f be the earliest end and s the
 * latest begin of an operation in the cluster.
 *   - If f < s, the value must have been current during the whole time from f to s. This is a forward zone.
 *   - Otherwise the value must have been current at some moment between s and f. This is a backward zone.
 * A history is linearizable if no two forward zones overlap, no backward zone lies within a forward zone, and no value
 * was read before it was written.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The end time of a write whose outcome is unknown. */
#define LINEAR_NEVER UINT64_MAX

struct linear_op {
    bool is_write;
    uint64_t value; /* value written or read; 0 is the initial value, which is never written */
    uint64_t begin; /* on a clock that all clients share; 0 < begin <= end */
    uint64_t end;   /* LINEAR_NEVER for a write whose outcome is unknown */
};

/* Returns true if the history is linearizable. Otherwise writes a sentence that names the conflicting values to `why`.
 * The function sorts `ops`. The caller must omit writes that certainly failed. Aborts (CHECK) if a value is written
 * twice, or if the array with one zone per value cannot be allocated. */
bool linear_check(struct linear_op *ops, size_t count, char *why, size_t why_bytes);

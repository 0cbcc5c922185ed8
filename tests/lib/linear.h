/* SPDX-License-Identifier: Apache-2.0
 *
 * Checks that the history of one register is linearizable. No value may be written twice (then the check takes n log
 * n; Gibbons and Korach, "Testing Shared Memories", 1997).
 *
 * The operations on one value are its cluster: the write and all reads that returned it. With f the earliest end and
 * s the latest begin in the cluster, the value must have been current from f to s if f < s (a forward zone), and
 * somewhere between s and f else (a backward zone). A history is linearizable if no two forward zones overlap, no
 * backward zone lies within a forward one, and nobody read a value before it was written.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The end time of a write whose outcome is unknown. */
#define LINEAR_NEVER UINT64_MAX

struct linear_op {
    bool is_write;
    uint64_t value; /* 0: the initial value, never written */
    uint64_t begin; /* on a clock that all clients share; 0 < begin <= end */
    uint64_t end;   /* LINEAR_NEVER: unknown whether it took place (writes only) */
};

/* Returns true if the history is linearizable; otherwise writes one sentence with the values to `why`. Sorts `ops`.
 * The caller leaves out writes that certainly failed. Allocates one zone for each value, and CHECKs that this
 * succeeds and that no value is written twice. */
bool linear_check(struct linear_op *ops, size_t count, char *why, size_t why_bytes);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The processor time of other processes, for benchmarks.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <time.h>

#define CPU_TIME_PROCESSES_MAX 8u

struct cpu_time {
    clockid_t clocks[CPU_TIME_PROCESSES_MAX];
    size_t count;
};

/* Adds the processes in `pids`, a list such as "12,34", and overwrites the list. Returns false and sets errno on
 * failure. */
bool cpu_time_add(struct cpu_time *time, char *pids);

/* Returns the CPU time of all threads of the added processes, which must still be running. */
uint64_t cpu_time_ns(const struct cpu_time *time);

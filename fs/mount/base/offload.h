/* SPDX-License-Identifier: Apache-2.0
 *
 * Uses a helper thread for system calls that might block on this mount itself. The event loop goes on without the
 * result if a call takes too long.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* Longer than a busy machine keeps a runnable thread waiting for a CPU. */
#define OFFLOAD_MS 1000u

/* Calls run() on a copy of the job, waits for it and copies the result back to *job. Returns false, with *job
 * unchanged, if run() has slept for 10 ms or takes longer than OFFLOAD_MS, or if memory runs out. Any thread. */
bool offload_run(void (*run)(void *job), void *job, size_t job_bytes);

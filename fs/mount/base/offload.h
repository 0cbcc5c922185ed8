/* SPDX-License-Identifier: Apache-2.0
 *
 * Uses a helper thread for system calls that might block on this mount itself. The event loop goes on without the
 * result if a call takes too long.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* Time limit of a job. It is longer than a runnable thread has to wait for a CPU on a busy machine. */
#define OFFLOAD_MS 1000u

/* Calls run() on a copy of the job, waits, and copies the result back to *job. Returns false if run() sleeps for 10 ms,
 * if run() takes longer than OFFLOAD_MS, or if memory runs out. *job is then unchanged. Any thread can call this
 * function. */
bool offload_run(void (*run)(void *job), void *job, size_t job_bytes);

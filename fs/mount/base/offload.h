/* SPDX-License-Identifier: Apache-2.0
 *
 * Uses a helper thread for system calls that might block on this mount itself. The event loop goes on without the
 * result if a call takes too long.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

/* A job that waits for this mount sleeps. One that sleeps for this long is probably such a job. */
#define OFFLOAD_SLEEP_MS 10u

/* Time limit of a job that does not sleep. It is longer than the wait for a CPU on a busy machine. */
#define OFFLOAD_MS 1000u

/* Calls run() on a copy of the job, waits, and copies the result back. Returns false, and leaves *job alone, if the job has
 * slept for `sleep_ms` or has exceeded OFFLOAD_MS, or if no thread starts. A pause of the whole process counts towards neither
 * limit. Any thread can call this function. */
bool offload_run(void (*run)(void *job), void *job, size_t job_bytes, unsigned sleep_ms);

/* Like offload_run, with three tries of OFFLOAD_SLEEP_MS. */
bool offload_insist(void (*run)(void *job), void *job, size_t job_bytes);

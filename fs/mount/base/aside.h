/* SPDX-License-Identifier: Apache-2.0
 *
 * Runs system calls that might block on this mount itself "aside", on a helper thread. The event loop goes on
 * without the result if a call takes too long.
 */
#ifndef QUORUMFS_ASIDE_H
#define QUORUMFS_ASIDE_H

#include <stdbool.h>
#include <stddef.h>

/* Longer than a busy machine keeps a runnable thread waiting for a CPU. */
#define ASIDE_MS 1000u

/* Calls run() on a copy of the job, waits for it and copies the result back to *job. Returns false, with *job
 * unchanged, if run() has slept for 10 ms or takes longer than ASIDE_MS, or if memory runs out. Any thread. */
bool aside_run(void (*run)(void *job), void *job, size_t job_bytes);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * For questions to the kernel that might wait for this mount itself: they are asked by another thread, and the loop goes
 * on without an answer if that takes too long.
 */
#ifndef QUORUMFS_ASIDE_H
#define QUORUMFS_ASIDE_H

#include <stdbool.h>
#include <stddef.h>

/* Longer than a busy machine keeps a thread from the processor. */
#define ASIDE_MS 1000u

/* Calls run() with a copy of the job and waits for its end; what run() has changed is in *job then. False: it has
 * slept for 10 ms, or takes longer than ASIDE_MS, or there is no memory; *job is as it was. Any thread. */
bool aside_run(void (*run)(void *job), void *job, size_t job_bytes);

#endif

/* SPDX-License-Identifier: Apache-2.0
 *
 * Starts threads. A thread that received signals could take one that the event loop waits for, so they get none.
 */
#pragma once

#include <pthread.h>

/* Calls run(arg) on a new thread, which blocks all signals but those of a crash. The caller must join or detach
 * *out_thread; with NULL the thread is detached. Returns 0, or an errno if no thread has started. */
int thread_start(void *(*run)(void *arg), void *arg, pthread_t *out_thread)
    __attribute__((warn_unused_result));

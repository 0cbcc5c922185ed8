/* SPDX-License-Identifier: Apache-2.0
 *
 * Repeating timers on the event loop. A module runs its timer only while it has work to do.
 */
#pragma once

#include <stdint.h>

#include <uv.h>

#include "common/err.h"

struct timer;

/* Fails with ERR_MEMORY. */
enum err timer_new(uv_loop_t *loop, void (*fired)(void *arg), void *arg, struct timer **out);

/* Calls `fired` every `ms` until timer_stop. Does nothing if the timer is running. */
void timer_start(struct timer *timer, uint64_t ms);
void timer_stop(struct timer *timer);

/* The event loop frees the timer, so the loop must run once more after this call. `timer` may be NULL. */
void timer_free(struct timer *timer);

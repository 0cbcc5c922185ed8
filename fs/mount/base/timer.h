/* SPDX-License-Identifier: Apache-2.0
 *
 * Repeating timers on the event loop. A module runs its timer only while it has work to do.
 */
#pragma once

#include "common/base/clock.h"
#include "fs/mount/base/mount.h"

/* Starts zeroed. It must stay in place until the loop has ended; modules_free closes it. */
struct timer {
    uv_timer_t handle;
    void (*fired)(struct mount *mount);
};

/* Calls `fired` every `ms` until timer_stop. Does nothing if the timer is running. */
void timer_start(struct mount *mount, struct timer *timer, uint64_t ms,
                 void (*fired)(struct mount *mount));
void timer_stop(struct timer *timer);

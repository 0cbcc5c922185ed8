/* SPDX-License-Identifier: Apache-2.0
 *
 * Repeating timers on the event loop. A module runs its timer only while it has work to do.
 * Also converts times for system calls.
 */
#pragma once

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

/* The nanoseconds of the result are never negative. */
static inline struct timespec timespec_of(int64_t ns)
{
    const int64_t second = 1000000000;
    int64_t rest = ns % second;
    return (struct timespec){.tv_sec = ns / second - (rest < 0),
                             .tv_nsec = rest < 0 ? rest + second : rest};
}

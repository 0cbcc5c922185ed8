/* SPDX-License-Identifier: Apache-2.0
 *
 * A repeating libuv timer that is initialized at its first start.
 */
#include "fs/mount/base/timer.h"

#include "common/base/check.h"

static void on_fired(uv_timer_t *handle)
{
    ((struct timer *)(void *)handle)->fired(handle->data);
}

void timer_start(struct mount *mount, struct timer *timer, uint64_t ms,
                 void (*fired)(struct mount *mount))
{
    if (timer->fired == NULL) {
        CHECK(uv_timer_init(mount->loop, &timer->handle) == 0);
        timer->handle.data = mount;
        timer->fired = fired;
    }
    if (!uv_is_active((uv_handle_t *)&timer->handle)) {
        CHECK(uv_timer_start(&timer->handle, on_fired, ms, ms) == 0);
    }
}

void timer_stop(struct timer *timer)
{
    if (timer->fired != NULL) {
        CHECK(uv_timer_stop(&timer->handle) == 0);
    }
}

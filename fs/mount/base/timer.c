/* SPDX-License-Identifier: Apache-2.0
 *
 * A repeating libuv timer that is freed by its close callback.
 */
#include "fs/mount/base/timer.h"

#include <stdlib.h>

#include "common/check.h"

struct timer {
    uv_timer_t handle;
    void (*fired)(void *arg);
    void *arg;
};

static void on_fired(uv_timer_t *handle)
{
    struct timer *timer = handle->data;
    timer->fired(timer->arg);
}

static void on_closed(uv_handle_t *handle)
{
    free(handle->data);
}

enum err timer_new(uv_loop_t *loop, void (*fired)(void *arg), void *arg, struct timer **out)
{
    struct timer *timer = calloc(1, sizeof *timer);
    if (timer == NULL) {
        return ERR_MEMORY;
    }
    CHECK(uv_timer_init(loop, &timer->handle) == 0);
    timer->handle.data = timer;
    timer->fired = fired;
    timer->arg = arg;
    *out = timer;
    return ERR_OK;
}

void timer_start(struct timer *timer, uint64_t ms)
{
    if (!uv_is_active((uv_handle_t *)&timer->handle)) {
        CHECK(uv_timer_start(&timer->handle, on_fired, ms, ms) == 0);
    }
}

void timer_stop(struct timer *timer)
{
    CHECK(uv_timer_stop(&timer->handle) == 0);
}

void timer_free(struct timer *timer)
{
    if (timer != NULL) {
        uv_close((uv_handle_t *)&timer->handle, on_closed);
    }
}

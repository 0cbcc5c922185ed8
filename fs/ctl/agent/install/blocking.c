/* SPDX-License-Identifier: Apache-2.0
 *
 * Uses the threads of libuv. See blocking.h.
 */
#include "fs/ctl/agent/install/blocking.h"

#include <errno.h>

#include "common/base/check.h"

struct blocking {
    bool (*function)(void *arg);
    void *arg;
    bool result;
    int error;
    bool is_done;
};

static void run_blocking(uv_work_t *work)
{
    struct blocking *blocking = work->data;

    blocking->result = blocking->function(blocking->arg);
    blocking->error = errno;
}

static void after_blocking(uv_work_t *work, int status)
{
    struct blocking *blocking = work->data;
    (void)status;

    blocking->is_done = true;
}

bool blocking_call(struct ctl *ctl, bool (*function)(void *arg), void *arg)
{
    struct blocking blocking = {.function = function, .arg = arg};
    uv_work_t work = {.data = &blocking};

    CHECK(uv_queue_work(&ctl->loop, &work, run_blocking, after_blocking) == 0);
    while (!blocking.is_done) {
        ctl_wait(ctl, UINT64_MAX);
    }
    errno = blocking.error;
    return blocking.result;
}

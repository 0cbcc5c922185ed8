/* SPDX-License-Identifier: Apache-2.0
 *
 * See start_wait.h. A takeover never gives up, because that would end the mount.
 */
#include "fs/mount/life/start_wait.h"

#include <sys/param.h>

#include "common/base/logging.h"
#include "fs/mount/life/supervisor.h"

#define TICK_MS 1000u /* no callback reports a refused key */

/* mount(8) is not repeated, so it goes on waiting if a replica that appears later refuses the key. */
static bool gives_up_for_key(const struct start_wait *wait, struct mount *mount, uint64_t retry_ms)
{
    bool must_wait = mount->options->retry_given || retry_ms == UINT64_MAX ||
                     (wait->is_delayed && mount->options->is_helper);
    return !must_wait && mount_status(mount).is_key_refused;
}

enum start_verdict start_wait_judge(struct start_wait *wait, struct mount *mount,
                                    struct buffer *why, uint64_t *out_next_ms)
{
    uint64_t retry_ms = supervisor_device() >= 0 ? UINT64_MAX : mount->options->retry_ms;
    uint64_t waited_ms = START_DEADLINE_MS;
    if (wait->is_delayed) {
        waited_ms = MIN(uv_now(mount->loop) - wait->begun_ms, retry_ms);
    }
    bool gives_up = waited_ms >= retry_ms || gives_up_for_key(wait, mount, retry_ms);
    *out_next_ms = gives_up || retry_ms == UINT64_MAX ? 0 : MIN(TICK_MS, retry_ms - waited_ms);
    if (!gives_up && wait->is_delayed) {
        return START_GOES_ON;
    }
    buffer_printf(why, "the ensemble cannot be reached within %llu s: ",
                  (unsigned long long)(waited_ms / 1000u));
    client_explain(mount->client, why);
    if (gives_up || why->len == 0) {
        return START_FAILS;
    }
    wait->is_delayed = true;
    log_warn("life", "start_waits", "reason=\"%s\"", (const char *)why->data);
    supervisor_show_status("Outage:", "the start waits for the ensemble");
    return START_IS_DELAYED;
}

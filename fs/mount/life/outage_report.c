/* SPDX-License-Identifier: Apache-2.0
 *
 * Looks at the client once a second, because no callback reports a lost leader or a silent replica.
 */
#include "fs/mount/life/outage_report.h"

#include <inttypes.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/logging.h"
#include "fs/mount/life/supervisor.h"

#define TICK_MS   1000u
#define OUTAGE_MS 5000u /* an election or a move to another replica takes less time */

static const char *reason_of(const struct client_status *status)
{
    if (status->is_key_refused) {
        return "the key is refused";
    }
    /* The client still has the last leader of a replica that has fallen silent. */
    if (status->replica == 0 || status->leader != 0) {
        return "no replica answers";
    }
    return status->is_behind ? "the replica is behind" : "no leader";
}

static void on_tick(uv_timer_t *timer)
{
    struct outage_report *report = timer->data;
    const char *mountpoint = report->mount->options->mountpoint;
    uint64_t now_ms = clock_boottime_ms();
    struct client_status status;
    client_status(report->mount->client, &status); /* mount_status has the age of a saved copy. */

    if (status.stale_since_ms == 0) {
        if (report->since_ms != 0) {
            log_info("life", "outage_ended", "mountpoint=%s seconds=%" PRIu64, mountpoint,
                     (now_ms - report->since_ms) / 1000u);
            report->since_ms = 0;
        }
        supervisor_show_status("Connected to", status.server);
    } else if (now_ms - status.stale_since_ms >= OUTAGE_MS) {
        if (report->since_ms == 0) {
            log_warn("life", "outage",
                     "mountpoint=%s reason=\"%s\" action=\"writes wait or fail, and reads can be "
                     "stale; run quorumctl status\"",
                     mountpoint, reason_of(&status));
            report->since_ms = status.stale_since_ms;
        }
        supervisor_show_status("Outage:", reason_of(&status));
    }
}

void outage_report_start(struct outage_report *report, const struct mount *mount)
{
    *report = (struct outage_report){.mount = mount};
    CHECK(uv_timer_init(mount->loop, &report->timer) == 0);
    report->timer.data = report;
    CHECK(uv_timer_start(&report->timer, on_tick, 0, TICK_MS) == 0);
}

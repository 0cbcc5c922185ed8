/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the log and systemd when the mount has no leader or no replica. Cached reads go on meanwhile, so a host may have no
 * other trace of an outage.
 */
#pragma once

#include "fs/mount/base/mount.h"

struct outage_report {
    const struct mount *mount;
    uv_timer_t timer;
    uint64_t since_ms; /* CLOCK_BOOTTIME at which the logged outage began, or 0 */
};

/* Call once the mount serves. The report must stay in place until the loop has ended; modules_free closes its timer. */
void outage_report_start(struct outage_report *report, const struct mount *mount);

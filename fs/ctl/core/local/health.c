/* SPDX-License-Identifier: Apache-2.0
 *
 * See health.h. One failed health check may be a lost packet, so it takes two. One crash is enough, because systemd may
 * restart the unit before the next probe.
 */
#include "fs/ctl/core/local/health.h"

#include <sys/param.h>

#define FAILURES_MAX 2u
#define PROBE_MS_MIN 5000u /* a probe may take as long as --health-interval, within these bounds */
#define PROBE_MS_MAX 30000u

uint64_t health_limit_ms(uint64_t interval_ms, uint64_t timeout_ms)
{
    uint64_t limit_ms = MIN(MAX(interval_ms, PROBE_MS_MIN), PROBE_MS_MAX);

    return timeout_ms != 0 ? MIN(timeout_ms, limit_ms) : limit_ms;
}

bool health_take(struct health *health, enum probe probe, uint64_t now_ms)
{
    bool has_time = now_ms < health->until_ms;

    switch (probe) {
    case PROBE_HEALTHY:
    case PROBE_STOPPED:
        health->failures = 0;
        health->verdict = probe == PROBE_HEALTHY ? VERDICT_HEALTHY : VERDICT_STOPPED;
        return false;
    case PROBE_UNDECIDED:
        return health->series == SERIES_PATIENT && has_time;
    case PROBE_FAILED:
        if (health->series == SERIES_PATIENT && has_time) {
            return true;
        }
        if (health->series != SERIES_PATIENT && ++health->failures < FAILURES_MAX) {
            return health->series == SERIES_URGENT && has_time;
        }
        break;
    case PROBE_DEAD:
    case PROBE_EXITED:
        break;
    }
    health->failures = FAILURES_MAX;
    health->verdict = probe == PROBE_FAILED ? VERDICT_FAILING : VERDICT_DEAD;
    return false;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * See schedule.h.
 *
 * Invariant: no change is missed. is_pending is cleared only before a read, or by a read that includes the change.
 */
#include "fs/ctl/agent/machine/schedule.h"

#include <sys/param.h>

#define DEBOUNCES_MAX 10u /* changes that keep coming delay a round by this many debounces */
#define PAUSE_MS_MIN  500u
#define PAUSE_MS_MAX  30000u

void schedule_change(struct schedule *schedule, uint64_t zxid, uint64_t now_ms)
{
    schedule->changed_zxid = zxid;
    if (!schedule->is_pending) {
        schedule->is_pending = true;
        schedule->first_ms = now_ms;
    }
    schedule->quiet_ms = MIN(now_ms + schedule->debounce_ms,
                             schedule->first_ms + DEBOUNCES_MAX * schedule->debounce_ms);
}

uint64_t schedule_due_ms(const struct schedule *schedule)
{
    if (schedule->is_pending) {
        return schedule->quiet_ms + schedule->delay_ms;
    }
    return schedule->repeat_ms != 0 ? schedule->repeat_ms : NEVER_MS;
}

void schedule_begin(struct schedule *schedule)
{
    /* A new change gets the whole time for its retries. */
    if (schedule->is_pending) {
        schedule->pause_ms = 0;
        schedule->retry_until_ms = 0;
    }
    schedule->is_pending = false;
    schedule->repeat_ms = 0;
    schedule->delay_ms = 0;
}

void schedule_has_read(struct schedule *schedule, uint64_t zxid)
{
    if (schedule->changed_zxid <= zxid) {
        schedule->is_pending = false;
    }
}

bool schedule_may_retry(struct schedule *schedule, uint64_t now_ms, uint64_t retry_ms)
{
    if (schedule->retry_until_ms == 0) {
        schedule->retry_until_ms = now_ms + retry_ms;
    }
    return now_ms < schedule->retry_until_ms;
}

void schedule_complete(struct schedule *schedule, uint64_t next_delay_ms)
{
    schedule->pause_ms = 0;
    schedule->retry_until_ms = 0;
    schedule->delay_ms = next_delay_ms;
}

void schedule_repeat(struct schedule *schedule, uint64_t now_ms)
{
    schedule->repeat_ms = now_ms + PAUSE_MS_MIN;
    schedule->delay_ms = PAUSE_MS_MIN;
}

void schedule_back_off(struct schedule *schedule, uint64_t now_ms)
{
    schedule->pause_ms = MIN(MAX(2 * schedule->pause_ms, PAUSE_MS_MIN), PAUSE_MS_MAX);
    schedule->repeat_ms = now_ms + schedule->pause_ms;
    if (schedule->retry_until_ms > now_ms) {
        schedule->repeat_ms = MIN(schedule->repeat_ms, schedule->retry_until_ms);
    }
}

void schedule_complete_and_back_off(struct schedule *schedule, uint64_t next_delay_ms,
                                    uint64_t now_ms)
{
    schedule->retry_until_ms = 0;
    schedule->delay_ms = next_delay_ms;
    schedule_back_off(schedule, now_ms);
}

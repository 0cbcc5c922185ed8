/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the agent's next round begins. No function does I/O. Times are those of a monotonic clock.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define NEVER_MS UINT64_MAX

/* The caller sets the first two fields and zeroes the rest. */
struct schedule {
    uint64_t debounce_ms;
    uint64_t delay_ms; /* the next change waits this long after its debounce */

    bool is_pending;       /* no round has read the newest change */
    uint64_t changed_zxid; /* of that change */
    uint64_t first_ms;     /* when is_pending was set */
    uint64_t quiet_ms;     /* when the debounce ends */

    uint64_t repeat_ms;      /* when the last round is repeated; 0: never */
    uint64_t pause_ms;       /* the last pause of schedule_back_off */
    uint64_t retry_until_ms; /* 0 until the reload has failed for the newest change */
};

/* Makes a round pending. */
void schedule_change(struct schedule *schedule, uint64_t zxid, uint64_t now_ms);

/* Returns when the next round is due, or NEVER_MS. */
uint64_t schedule_due_ms(const struct schedule *schedule);

/* A round begins, and then has read all changes up to `zxid`. */
void schedule_begin(struct schedule *schedule);
void schedule_has_read(struct schedule *schedule, uint64_t zxid);

/* Call this after a failed reload. Returns true if the reload gets another try, up to `retry_ms` after its first failure. */
bool schedule_may_retry(struct schedule *schedule, uint64_t now_ms, uint64_t retry_ms);

/* One of these ends a round. It is complete, or is repeated soon, or after a pause that grows each time. The last function
 * repeats a complete round after such a pause. */
void schedule_complete(struct schedule *schedule, uint64_t next_delay_ms);
void schedule_repeat(struct schedule *schedule, uint64_t now_ms);
void schedule_back_off(struct schedule *schedule, uint64_t now_ms);
void schedule_complete_and_back_off(struct schedule *schedule, uint64_t next_delay_ms,
                                    uint64_t now_ms);

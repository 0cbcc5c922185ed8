/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes the wall-clock time for log entries. This time follows the clocks of a majority of the voters. So a single
 * wrong clock cannot affect file times, even if the leader has that clock. Replicas send their clock readings with
 * every Raft message and in their reports.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/raft/raft.h"

/* Two clocks agree if they differ by at most this much. Many machines' clocks are seconds apart, which does no harm. */
#define CLOCK_TOLERANCE_MS 10000

struct clock_report {
    uint64_t id;
    int64_t offset_ns; /* the reported clock minus our monotonic clock */
    uint64_t heard_ms;
    bool is_wrong; /* the clock is wrong, and this has been logged */
};

/* A zeroed struct is the initial state, in which no clock has been reported. */
struct agreed_time {
    struct clock_report report[MEMBERS_MAX];
    size_t report_count;
    int64_t offset_ns;    /* the agreed time minus our monotonic clock */
    bool is_known;        /* a majority has agreed at least once since the start */
    bool has_no_majority; /* no majority of the clocks agrees, and this has been logged */
};

/* Records a clock reading. The clock of replica `id` shows `clock_ns` at the monotonic time `now_ms`. `id` can be this
 * replica. */
void agreed_time_heard(struct agreed_time *time, uint64_t id, int64_t clock_ns, uint64_t now_ms);

/* Returns the agreed time. The first choice is the local clock, if a majority of the voters have clocks close to it.
 * The second choice is any peer's clock with such a majority. If no clock has a majority, the last agreed time is
 * advanced by the monotonic clock. If there has been no agreed time since the start, the result is the earliest clock
 * that is not behind `last_ns`. `last_ns` is the time of the last log entry. A leader logs which clocks are wrong. */
int64_t agreed_time_now(struct agreed_time *time, const struct raft_members *members, uint64_t self,
                        uint64_t now_ms, int64_t last_ns, bool leads);

/* Sets *out_ms to how far the clock of replica `id` is ahead of the agreed time. Returns false if the replica has not
 * sent its clock recently. */
bool agreed_time_ahead(const struct agreed_time *time, uint64_t id, uint64_t now_ms,
                       int64_t *out_ms);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The date that entries get: that of a majority of the voters, so that one wrong clock, be it the
 * leader's, changes no time of a file. Replicas tell each other their clocks with every message of the
 * core, and in their reports.
 */
#ifndef QUORUMFS_SERVER_ENSEMBLE_AGREED_TIME_H
#define QUORUMFS_SERVER_ENSEMBLE_AGREED_TIME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "server/raft/raft.h"

/* Clocks this near agree: many machines are seconds apart, which does no harm. */
#define CLOCK_NEAR_MS 10000

struct clock_told {
    uint64_t id;
    int64_t offset_ns; /* from our monotonic clock */
    uint64_t heard_ms;
    bool is_wrong; /* and the log has said so */
};

/* All zeros: nothing was heard yet. */
struct agreed_time {
    struct clock_told told[MEMBERS_MAX];
    size_t told_count;
    int64_t offset_ns;    /* of the agreed time from our monotonic clock */
    bool is_known;        /* a majority has agreed since the start */
    bool has_no_majority; /* and the log has said so */
};

struct agreed_time *agreed_time_new(void); /* NULL: no memory */
void agreed_time_free(struct agreed_time *time);

/* The clock of that replica, this one among them, says `clock_ns`; monotonic time is `now_ms`. */
void agreed_time_heard(struct agreed_time *time, uint64_t id, int64_t clock_ns, uint64_t now_ms);

/* The date now: that of the own clock if a majority of the voters is near it, else that of a clock which a
 * majority is near. Without a majority, time goes on from the last agreed date by the monotonic clock. If
 * no majority has agreed since the start, the earliest clock counts that is not behind `last_ns`, the date of
 * the last entry. A leader logs which clocks are wrong. */
int64_t agreed_time_now(struct agreed_time *time, const struct raft_members *members, uint64_t self,
                        uint64_t now_ms, int64_t last_ns, bool leads);

/* How far the clock of that replica is ahead of the date above. False: it has not told its clock lately. */
bool agreed_time_ahead(const struct agreed_time *time, uint64_t id, uint64_t now_ms,
                       int64_t *out_ms);

#endif

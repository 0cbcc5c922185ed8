/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides which caller of `quorumctl once` runs the job. Does no I/O.
 *
 * A lock alone cannot do that: web1 may have finished a short job before the cron of web2 starts it. So each caller names
 * the tick by its own clock, and tries to add it to the record by a conditional write:
 *
 *     web1                                web2
 *     reads version 7                     reads version 7
 *     writes "03:00 claimed"              its write fails; reads version 8, finds 03:00, and exits
 *     takes the lock, writes "running"
 *     runs the job, writes "ok"
 *
 * Ticks are compared only for equality, so a wrong clock cannot block later runs.
 *
 *     from               to           written by
 *     (no line)          claimed      the caller
 *     claimed            running      the caller, with the lock
 *     claimed            busy         the caller, if the lock was taken
 *     running, lost      ok, exit-N   the caller that has run the job
 *     claimed, running   lost         a later holder of the lock
 *     claimed            (no line)    another try of the tick, together with its ok or busy
 *
 * The host whose clock is furthest ahead runs the job. If clocks differ by more runs than the record holds, a tick runs
 * twice. When summer time begins, a tick in local time is shorter, and a start that is delayed into the next tick takes
 * it. A `busy` tick is not tried again, and each host that dies before it has the lock costs the next try one session
 * timeout.
 */
#pragma once

#include "fs/ctl/run/record.h"

#define TICK_MONTH INT64_C(-1) /* in place of a length: a month of the calendar */

struct tick_caller {
    struct run run; /* the line that the caller wants to write; its claim sets the try */
    uint32_t retries;
    uint32_t patience_s; /* a claim of another tick counts as lost at this age */
    bool is_unsure;      /* a write of `run` in its present state had an unknown outcome */
    struct record lost;  /* the runs that the move to RUN_RUNNING has marked as lost */
};

enum tick_verdict {
    TICK_WRITE,   /* the record was changed; the move counts once the conditional write succeeds */
    TICK_WRITTEN, /* the write with the unknown outcome has made the move */
    TICK_NOT_NEEDED, /* other callers have the tick */
    TICK_OVERTAKEN,  /* the caller's claim is no longer valid */
};

enum tick_progress {
    TICK_UNSTARTED, /* no try has had the lock */
    TICK_STARTED,
    TICK_SETTLED, /* a try has succeeded or was busy, so no further one runs */
};

/* Names the tick of `now_s` on a host whose local time is `offset_s` ahead of UTC. `per_s` divides a day, or is a week,
 * which begins on Monday, or TICK_MONTH. */
struct record_word tick_name(int64_t now_s, int64_t offset_s, int64_t per_s);

/* Tries to move the caller's line to caller->run.state, which is not RUN_LOST. Only TICK_WRITE changes the record. */
enum tick_verdict tick_move(struct tick_caller *caller, struct record *record);

/* How far the tick of `run` has come. */
enum tick_progress tick_progress(const struct record *record, const struct run *run);

/* Returns the line with the highest try in the tick of `run`, or NULL. */
const struct run *tick_last_try(const struct record *record, const struct run *run);

struct tick_check {
    const struct run *success; /* the newest one that is not far in the future, or NULL */
    int64_t age_s;             /* since its end; not negative */
    bool is_recent;
};

/* Looks for a success that has ended at most `age_s_max` ago. The result points into the record. */
struct tick_check tick_check(const struct record *record, int64_t now_s, int64_t age_s_max);

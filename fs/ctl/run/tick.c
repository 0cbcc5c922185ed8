/* SPDX-License-Identifier: Apache-2.0
 *
 * The rules of `quorumctl once`. See tick.h.
 *
 * Invariants, for as long as the record has the tick:
 *   1. A line becomes `running` at most once. That also holds if two callers take one claim for their own, as two on one
 *      host can after a write with an unknown outcome.
 *   2. A caller gets TICK_NOT_NEEDED only if another caller runs the job, or fails aloud.
 */
#include "fs/ctl/run/tick.h"

#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/check.h"

#define HOUR_S   3600
#define DAY_S    INT64_C(86400)
#define MONDAY_S (4 * DAY_S) /* the first one of 1970 */
/* Clocks differ, so a success may lie a little ahead. One that lay far ahead would hide all failures until then. */
#define AHEAD_S_MAX HOUR_S

static bool is_written(const struct tick_caller *caller, const struct record *record)
{
    const struct run *own = &caller->run;
    const struct run *line = record_find(record, own);

    if (line == NULL || line->start_s != own->start_s || strcmp(line->host, own->host) != 0) {
        return false;
    }
    /* A claim that has been marked as lost is still ours, and we must report that (invariant 2). */
    return line->state == own->state || own->state == RUN_CLAIMED;
}

static enum tick_verdict claim(struct tick_caller *caller, const struct record *record)
{
    const struct run *last = tick_last_try(record, &caller->run);
    uint32_t taken = last != NULL ? last->try_number : 0;

    if (taken > caller->retries || tick_progress(record, &caller->run) == TICK_SETTLED) {
        return TICK_NOT_NEEDED;
    }
    caller->run.try_number = taken + 1;
    return TICK_WRITE;
}

/* A missing line is no obstacle: a retry can wait for so long that later ticks push its claim out. */
static enum tick_verdict confirm_claim(const struct run *own, const struct record *record)
{
    const struct run *line = record_find(record, own);

    if (tick_progress(record, own) == TICK_SETTLED) {
        return TICK_NOT_NEEDED;
    }
    if (line != NULL && (line->state != RUN_CLAIMED || strcmp(line->host, own->host) != 0)) {
        return TICK_OVERTAKEN;
    }
    return TICK_WRITE;
}

static enum tick_verdict decide(struct tick_caller *caller, const struct record *record)
{
    enum run_state state = caller->run.state;

    if (caller->is_unsure && is_written(caller, record)) {
        return TICK_WRITTEN;
    }
    if (state == RUN_CLAIMED) {
        return claim(caller, record);
    }
    if (state == RUN_RUNNING || state == RUN_BUSY) {
        return confirm_claim(&caller->run, record);
    }
    return TICK_WRITE;
}

/* The caller holds the lock, so no other job runs. But the owner of a claim may still be on its way to the lock. */
static bool is_lost(const struct tick_caller *caller, const struct run *line)
{
    if (line->state != RUN_CLAIMED) {
        return line->state == RUN_RUNNING;
    }
    if (record_is_same_tick(line, &caller->run)) {
        return line->try_number == 1 && caller->run.try_number != 1;
    }
    return caller->run.start_s - line->start_s >= caller->patience_s;
}

static void mark_lost(struct tick_caller *caller, struct record *record)
{
    caller->lost.count = 0;
    for (size_t i = 0; i < record->count; i++) {
        if (is_lost(caller, &record->runs[i])) {
            record->runs[i].state = RUN_LOST;
            record_put(&caller->lost, &record->runs[i]);
        }
    }
}

static void remove_claims(struct record *record, const struct run *own)
{
    for (size_t i = record->count; i > 0; i--) {
        const struct run *line = &record->runs[i - 1];
        if (line->state == RUN_CLAIMED && record_is_same_tick(line, own)) {
            record_remove(record, i - 1);
        }
    }
}

/* Returns the local time since the start of the tick. */
static int64_t elapsed_in_tick_s(int64_t local_s, int64_t per_s)
{
    const time_t time_s = local_s;
    struct tm date;

    if (per_s != TICK_MONTH) {
        return ((local_s - MONDAY_S) % per_s + per_s) % per_s;
    }
    CHECK(gmtime_r(&time_s, &date) != NULL);
    return (date.tm_mday - 1) * DAY_S + (local_s % DAY_S + DAY_S) % DAY_S;
}

/* An hour repeats when summer time ends, so short ticks need UTC. A day then has two offsets, so long ticks need local
 * time. */
struct record_word tick_name(int64_t now_s, int64_t offset_s, int64_t per_s)
{
    int64_t local_s = now_s + offset_s;
    int64_t elapsed_s = elapsed_in_tick_s(local_s, per_s);
    bool is_utc = per_s != TICK_MONTH && per_s <= HOUR_S;

    return record_time((is_utc ? now_s : local_s) - elapsed_s, is_utc);
}

enum tick_verdict tick_move(struct tick_caller *caller, struct record *record)
{
    CHECK(caller->run.state != RUN_LOST);
    enum tick_verdict verdict = decide(caller, record);
    if (verdict != TICK_WRITE) {
        return verdict;
    }
    if (caller->run.state == RUN_RUNNING) {
        mark_lost(caller, record);
    }
    record_put(record, &caller->run);
    if (tick_progress(record, &caller->run) == TICK_SETTLED) {
        remove_claims(record, &caller->run);
    }
    return TICK_WRITE;
}

enum tick_progress tick_progress(const struct record *record, const struct run *run)
{
    enum tick_progress progress = TICK_UNSTARTED;

    for (size_t i = 0; i < record->count; i++) {
        const struct run *line = &record->runs[i];
        if (!record_is_same_tick(line, run) || line->state == RUN_CLAIMED) {
            continue;
        }
        if (line->state == RUN_OK || line->state == RUN_BUSY) {
            return TICK_SETTLED;
        }
        progress = TICK_STARTED;
    }
    return progress;
}

const struct run *tick_last_try(const struct record *record, const struct run *run)
{
    const struct run *last = NULL;

    for (size_t i = 0; i < record->count; i++) {
        const struct run *line = &record->runs[i];
        if (record_is_same_tick(line, run) &&
            (last == NULL || line->try_number > last->try_number)) {
            last = line;
        }
    }
    return last;
}

struct tick_check tick_check(const struct record *record, int64_t now_s, int64_t age_s_max)
{
    struct tick_check check = {0};

    for (size_t i = 0; i < record->count; i++) {
        const struct run *line = &record->runs[i];
        int64_t age_s = now_s - line->start_s - line->seconds;
        if (line->state != RUN_OK || -age_s > MIN(age_s_max, AHEAD_S_MAX)) {
            continue;
        }
        if (check.success == NULL || age_s <= check.age_s) {
            check = (struct tick_check){
                .success = line, .age_s = MAX(age_s, 0), .is_recent = age_s <= age_s_max};
        }
    }
    return check;
}

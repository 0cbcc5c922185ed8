/* SPDX-License-Identifier: Apache-2.0
 *
 * Derives the time for log entries from the voters' clocks. Each clock is kept as an offset from the monotonic clock of
 * this replica, so a recent reading still gives the current time.
 */
#include "server/ensemble/agreed_time.h"

#include <inttypes.h>

#include "common/base/logging.h"
#include "server/base/state.h"

#define NS_PER_MS    INT64_C(1000000)
#define TOLERANCE_NS (CLOCK_TOLERANCE_MS * NS_PER_MS)
/* A clock reading stays valid for this long, which spans many heartbeats. */
#define HEARD_MS 3000u

static int64_t distance(int64_t a, int64_t b)
{
    int64_t difference = 0;

    if (__builtin_sub_overflow(a > b ? a : b, a > b ? b : a, &difference)) {
        return INT64_MAX;
    }
    return difference;
}

/* If the table is full, a new report overwrites the oldest report. */
void agreed_time_heard(struct agreed_time *time, uint64_t id, int64_t clock_ns, uint64_t now_ms)
{
    struct clock_report *report = &time->report[0];
    size_t i = 0;

    while (i < time->report_count && time->report[i].id != id) {
        report = time->report[i].heard_ms < report->heard_ms ? &time->report[i] : report;
        i++;
    }
    if (i < MEMBERS_MAX) {
        report = &time->report[i];
        time->report_count += i == time->report_count ? 1 : 0;
    }
    if (report->id != id) {
        *report = (struct clock_report){.id = id};
    }
    report->offset_ns = clock_ns - (int64_t)now_ms * NS_PER_MS;
    report->heard_ms = now_ms;
}

/* True if `report` is a recent clock reading from a voter. */
static bool is_live_voter(const struct clock_report *report, const struct raft_members *members,
                          uint64_t now_ms)
{
    const struct raft_member *member = raft_members_find(members, report->id);

    return member != NULL && member->voter && now_ms - report->heard_ms <= HEARD_MS;
}

/* True if a majority of the voters have a clock offset within tolerance_ns of `offset_ns`. */
static bool has_majority(const struct agreed_time *time, const struct raft_members *members,
                         uint64_t now_ms, int64_t offset_ns, int64_t tolerance_ns)
{
    size_t agreeing = 0;

    for (size_t i = 0; i < time->report_count; i++) {
        agreeing += is_live_voter(&time->report[i], members, now_ms) &&
                    distance(time->report[i].offset_ns, offset_ns) <= tolerance_ns;
    }
    return agreeing > raft_members_voters(members) / 2;
}

/* Returns a clock that agrees with a majority, preferably the local clock. Returns NULL if there is none. */
static const struct clock_report *agreed(const struct agreed_time *time,
                                         const struct raft_members *members, uint64_t self,
                                         uint64_t now_ms)
{
    const struct clock_report *found = NULL;

    for (size_t i = 0; i < time->report_count; i++) {
        const struct clock_report *report = &time->report[i];
        if (is_live_voter(report, members, now_ms) && (found == NULL || report->id == self) &&
            has_majority(time, members, now_ms, report->offset_ns, TOLERANCE_NS)) {
            found = report;
        }
    }
    return found;
}

/* Guesses the time when no majority agrees. A clock that is behind the time of the last entry must be wrong. Among the
 * other clocks the earliest is the best guess, because wrong clocks are usually ahead. */
static int64_t guess(const struct agreed_time *time, uint64_t now_ms, int64_t last_ns)
{
    int64_t last_offset_ns = last_ns - (int64_t)now_ms * NS_PER_MS;
    int64_t best_ns = INT64_MAX;

    for (size_t i = 0; i < time->report_count; i++) {
        int64_t offset_ns = time->report[i].offset_ns;
        if (now_ms - time->report[i].heard_ms <= HEARD_MS && offset_ns >= last_offset_ns &&
            offset_ns < best_ns) {
            best_ns = offset_ns;
        }
    }
    return best_ns != INT64_MAX ? best_ns : last_offset_ns;
}

static void log_clock_state(struct agreed_time *time, const struct raft_members *members,
                            uint64_t now_ms, bool has_agreed)
{
    /* Log nothing until a majority has reported its clocks. */
    if (!has_majority(time, members, now_ms, 0, INT64_MAX)) {
        return;
    }
    if (time->has_no_majority != !has_agreed) {
        time->has_no_majority = !has_agreed;
        logging_write(has_agreed ? LOG_LEVEL_INFO : LOG_LEVEL_WARN, "replica",
                      has_agreed ? "clocks_agree" : "clocks_disagree", "action=\"%s\"",
                      has_agreed ? "file times follow the majority of the clocks"
                                 : "time continues from the last date that a majority agreed on");
    }
    for (size_t i = 0; i < time->report_count && has_agreed; i++) {
        struct clock_report *report = &time->report[i];
        int64_t ahead_ns = report->offset_ns - time->offset_ns;
        bool is_wrong = distance(report->offset_ns, time->offset_ns) > TOLERANCE_NS;
        if (!is_live_voter(report, members, now_ms) || is_wrong == report->is_wrong) {
            continue;
        }
        report->is_wrong = is_wrong;
        logging_write(is_wrong ? LOG_LEVEL_WARN : LOG_LEVEL_INFO, "replica",
                      is_wrong ? "clock_wrong" : "clock_right",
                      "replica=%" PRIu64 " ahead_ms=%" PRId64 " action=\"%s\"", report->id,
                      ahead_ns / NS_PER_MS,
                      is_wrong ? "file times follow the majority of the clocks; correct the clock "
                                 "of the named replica"
                               : "none");
    }
}

int64_t agreed_time_now(struct agreed_time *time, const struct raft_members *members, uint64_t self,
                        uint64_t now_ms, int64_t last_ns, bool leads)
{
    const struct clock_report *report = agreed(time, members, self, now_ms);

    /* A reading of a peer's clock varies with the network delay. Adopting every such reading would make the agreed time
     * jitter. So once the time is known, adopt a peer's reading only if the difference exceeds TIME_BACK_NS. */
    if (report != NULL && (report->id == self || !time->is_known ||
                           distance(report->offset_ns, time->offset_ns) > TIME_BACK_NS)) {
        time->offset_ns = report->offset_ns;
    } else if (report == NULL && !time->is_known) {
        time->offset_ns = guess(time, now_ms, last_ns);
    }
    time->is_known = time->is_known || report != NULL;
    if (leads) {
        log_clock_state(time, members, now_ms, report != NULL);
    }
    return time->offset_ns + (int64_t)now_ms * NS_PER_MS;
}

bool agreed_time_ahead(const struct agreed_time *time, uint64_t id, uint64_t now_ms,
                       int64_t *out_ms)
{
    for (size_t i = 0; i < time->report_count; i++) {
        const struct clock_report *report = &time->report[i];
        if (report->id == id && now_ms - report->heard_ms <= HEARD_MS) {
            *out_ms = report->offset_ns / NS_PER_MS - time->offset_ns / NS_PER_MS;
            return true;
        }
    }
    return false;
}

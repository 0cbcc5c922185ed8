/* SPDX-License-Identifier: Apache-2.0
 *
 * Replicas report to each other once a second: version, disk and clock, and from the leader the progress of each
 * member. health.h judges the reports. Thread of the loop.
 */
#pragma once

#include "server/ensemble/members.h"

/* The reachability of one replica as another sees it. */
struct absence {
    bool is_absent;
    int64_t since_ms; /* monotonic; negative if it began before this machine started */
};

/* The leader's view of one member. */
struct progress {
    uint64_t id;
    bool has_lag;         /* false: the member has not answered this leader */
    uint64_t lag_entries; /* entries of the leader's log that the member lacks */
    bool is_behind;       /* the member lacks an entry that is some seconds old */
    struct absence absence;
};

struct reports {
    uint64_t round_due_ms;
    bool is_due;
    uint64_t term;      /* the term to which the goals and the leader's report below belong */
    struct goal commit; /* on the leader: the goal for the commit index */
    /* On a follower: the leader's last report. */
    bool commits_hang;
    size_t progress_count;
    struct progress progress[MEMBERS_MAX];
};

/* Sends the report when it is due. `clock_ns` is the clock of this machine. */
void reports_turn(const struct replica *replica, int64_t clock_ns);
/* The next turn sends a report. */
void reports_send_soon(const struct replica *replica);
/* Records a sign of life of the peer. It counts only while this replica can answer. */
void reports_heard(const struct replica *replica, struct peer *peer);
/* ERR_MALFORMED: the report has too many members. */
enum err reports_take(const struct replica *replica, struct peer *from, const Wire__Report *report);

/* Returns the peer's reachability as this replica sees it. */
struct absence reports_absence(const struct replica *replica, const struct peer *peer);
/* Returns the leader's view of a member. Only `id` is set if there is no leader, or the leader is of a release that
 * reports nothing. */
struct progress reports_progress(const struct replica *replica, uint64_t id);
/* True if the leader has had an entry for some seconds that no majority has saved. */
bool reports_commits_hang(const struct replica *replica);

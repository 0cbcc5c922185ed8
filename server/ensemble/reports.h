/* SPDX-License-Identifier: Apache-2.0
 *
 * Replicas send each other a report once a second, with their version, disk space, clock and the validity of their
 * certificates. The leader's report also contains the progress of each member. health.h evaluates the reports. Event loop thread only.
 */
#pragma once

#include "server/ensemble/members.h"

/* Whether one replica is unreachable from another replica, and since when. */
struct absence {
    bool is_absent;
    /* When the absence began, in monotonic time. Negative if that was before this machine booted. */
    int64_t since_ms;
};

/* The leader's view of one member. */
struct progress {
    uint64_t id;
    bool has_lag;         /* false if the member has not answered this leader yet */
    uint64_t lag_entries; /* entries of the leader's log that the member lacks */
    bool is_behind;       /* the member lacks an entry that is some seconds old */
    struct absence absence;
};

struct reports {
    uint64_t round_due_ms;
    bool is_due;
    uint64_t term;      /* the goals and the leader's report below are valid for this term */
    struct goal commit; /* on the leader: the goal for the commit index */
    /* On a follower: the leader's last report. */
    bool commits_hang;
    size_t progress_count;
    struct progress progress[MEMBERS_MAX];
};

/* Records that the peer's connection from the host `newer` has displaced its connection from `older`. */
void reports_displaced(const struct replica *replica, struct peer *peer, const char *older,
                       const char *newer);
/* Returns "A and B" while two addresses keep displacing each other as this member, here or at a peer. Otherwise NULL. */
const char *reports_clone_addresses(const struct replica *replica, uint64_t id);

/* Sends the report when it is due. `clock_ns` is the clock of this machine. */
void reports_iteration(const struct replica *replica, int64_t clock_ns);
/* Makes the next iteration send a report. */
void reports_send_soon(const struct replica *replica);
/* Records a sign of life from the peer. The sign is ignored while this replica cannot send to the peer. So a connection
 * counts as broken if it works in only one direction. */
void reports_heard(const struct replica *replica, struct peer *peer);
/* Handles a peer's report. Fails with ERR_MALFORMED if the report lists too many members. */
enum err reports_take(const struct replica *replica, struct peer *from, const Wire__Report *report);

/* Returns the validity of this replica's certificates. */
struct validity reports_certificates(const struct replica *replica);
/* Returns the peer's reachability as this replica sees it. */
struct absence reports_absence(const struct replica *replica, const struct peer *peer);
/* Returns the leader's view of a member. Only `id` is set if there is no leader, or if it has not reported yet. */
struct progress reports_progress(const struct replica *replica, uint64_t id);
/* True if the leader's log holds an entry that is some seconds old and that no majority has saved yet. */
bool reports_commits_hang(const struct replica *replica);

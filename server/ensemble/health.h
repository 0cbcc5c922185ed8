/* SPDX-License-Identifier: Apache-2.0
 *
 * The health of the ensemble as this replica sees it (docs/using/monitoring.md, "Health"). The status page, quorumctl,
 * the metrics, /ready and the log all show the result of this one evaluation. Event loop thread only.
 *
 * The members exchange reports once a second. A member is unreachable without a connection, or after 3 s of silence. It has
 * the risk `disk` if less than a tenth is free, taken as at least 32 MiB and at most 1 GiB, or if the tree is within a
 * sixteenth of its room. `damaged` lasts for a day, and `differs` for 25 hours.
 *
 * A replica accepts no changes if there is no majority; if a member waits for changes that it has lost; if a majority has
 * full or hanging disks, or very slow links; if the tree has no room; or if it is starting, behind, removed or has a
 * different key.
 */
#pragma once

#include "server/base/state.h"

#define HEALTH_TEXT_BYTES    400u  /* buffer for one sentence; longer ones are truncated */
#define HEALTH_SUMMARY_BYTES 1500u /* all sentences together */

enum health_state {
    HEALTH_WORKS,
    HEALTH_AT_RISK,    /* the ensemble accepts changes, but a member is at risk */
    HEALTH_NO_CHANGES, /* this replica refuses changes: `refusal` says why */
};
#define HEALTH_STATES 3u

/* The problems that a member can have. */
enum health_risk {
    RISK_UNREACHABLE,
    RISK_BEHIND, /* the member is late in saving the leader's entries, or does not vote yet */
    RISK_DISK,
    RISK_CLOCK,
    RISK_CERTIFICATE,
    RISK_DAMAGED,
    RISK_DIFFERS, /* a scrub has found good checksums, but other rows */
    RISK_CLONED,  /* two machines take part as this member */
};
#define HEALTH_RISKS 8u

struct health_member {
    uint64_t id;
    const char *address;
    const char *role; /* leader, follower or learner; an unreachable voter is a "voter" */
    bool is_voter;
    bool is_self;
    bool has[HEALTH_RISKS];
    int64_t unreachable_since_s; /* Unix time; 0 if the member is reachable */
    /* NULL if the member has reported neither its version nor its disk space. Such a member is unreachable. */
    const char *version;
    uint64_t disk_bytes;
    uint64_t disk_free_bytes;
    bool has_clock;
    int64_t clock_ahead_ms; /* relative to the agreed time */
    bool has_lag;
    uint64_t lag_entries;
    struct validity certificates;
};

struct health_reason {
    enum health_risk risk;
    uint64_t member;
    char text[HEALTH_TEXT_BYTES];
};

/* The pointers are valid until the replica gets its next event or iteration. All texts are ASCII without double quotes. */
struct health {
    enum health_state state;
    char summary[HEALTH_SUMMARY_BYTES]; /* "at risk: member 1 is unreachable since ..." */
    /* why this replica refuses changes; empty if it accepts them */
    char refusal[HEALTH_TEXT_BYTES];
    /* number of further voter failures that are tolerated; negative if there is no majority */
    int spare_voters;
    size_t member_count;
    struct health_member member[MEMBERS_MAX];
    size_t reason_count;
    struct health_reason reason[MEMBERS_MAX * HEALTH_RISKS];
};

void health_evaluate(const struct replica *replica, struct health *out);

/* Machine-readable names: "at_risk", "unreachable". */
const char *health_state_name(enum health_state state);
const char *health_risk_name(enum health_risk risk);

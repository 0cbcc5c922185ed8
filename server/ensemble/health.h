/* SPDX-License-Identifier: Apache-2.0
 *
 * The health of the ensemble as this replica sees it (docs/operations.md, "Health"). The page, quorumctl, the metrics,
 * /ready and the log all show this one verdict. Thread of the loop.
 */
#pragma once

#include "server/base/state.h"

#define HEALTH_TEXT_BYTES    400u  /* one sentence; longer ones are cut */
#define HEALTH_SUMMARY_BYTES 1500u /* all sentences together */

enum health_state {
    HEALTH_WORKS,
    HEALTH_AT_RISK,    /* the ensemble takes changes, but a member has a risk */
    HEALTH_NO_CHANGES, /* this replica refuses changes: `refusal` says why */
};
#define HEALTH_STATES 3u

/* The troubles of a member. */
enum health_risk {
    RISK_UNREACHABLE,
    RISK_BEHIND, /* does not save the leader's entries in time, or does not vote yet */
    RISK_DISK,
    RISK_CLOCK,
};
#define HEALTH_RISKS 4u

struct health_member {
    uint64_t id;
    const char *address;
    const char *role; /* leader, follower, learner */
    bool is_voter;
    bool is_self;
    bool has[HEALTH_RISKS];
    int64_t unreachable_since_s; /* since 1970; 0: it is reachable */
    /* NULL: the member reports neither version nor disk, because it is unreachable or of an older release. */
    const char *version;
    uint64_t disk_bytes;
    uint64_t disk_free_bytes;
    bool has_clock;
    int64_t clock_ahead_ms; /* relative to the agreed time */
    bool has_lag;
    uint64_t lag_entries;
};

struct health_reason {
    enum health_risk risk;
    uint64_t member;
    char text[HEALTH_TEXT_BYTES];
};

/* The pointers are valid until the replica gets its next event or turn. All texts are ASCII without quotation marks. */
struct health {
    enum health_state state;
    char summary[HEALTH_SUMMARY_BYTES]; /* "at risk: member 1 is unreachable since ..." */
    char refusal[HEALTH_TEXT_BYTES];    /* "": this replica takes changes */
    int spare_voters; /* voters that may still fail; negative: no working majority */
    size_t member_count;
    struct health_member member[MEMBERS_MAX];
    size_t reason_count;
    struct health_reason reason[MEMBERS_MAX * HEALTH_RISKS];
};

void health_evaluate(const struct replica *replica, struct health *out);

/* Machine-readable names: "at_risk", "unreachable". */
const char *health_state_name(enum health_state state);
const char *health_risk_name(enum health_risk risk);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The hosts of a deploy: how each was before, how it is now, which hosts a stage takes, and whether the stage passes
 * (docs/using/deploying.md, "When a deploy is undone"). No function here does I/O or reads a clock.
 */
#pragma once

#include "common/base/omap.h"
#include "fs/ctl/core/rollout_table.h"
#include "fs/ctl/deploy/share.h"

/* Without a limit from the user, the wait for a host that was not well before ends after this time. It lets a service
 * restart and pass its health check. */
#define FLEET_SICK_WAIT_MS 30000u

enum standing {
    STANDING_IGNORED, /* the undo service, or a watch above the path that cannot see the change */
    STANDING_ABSENT,  /* away since before its stage */
    STANDING_OUTSIDE, /* its stage has not begun */
    STANDING_PENDING, /* has not answered yet */
    STANDING_WELL,
    STANDING_STOPPED, /* has the files, but an operator has stopped its service */
    STANDING_LEFT,    /* has left in order */
    /* The remaining hosts are "not well". */
    STANDING_REFUSED,
    STANDING_UNHEALTHY,
    STANDING_LOST,
    STANDING_SLOW,    /* has not answered in time */
    STANDING_SHALLOW, /* watches without -r, and will never answer */
    STANDING_HELD,    /* another pin holds it back */
    STANDINGS,
};

struct fleet_host {
    const Wire__HostReport *report;
    size_t row; /* index in table->rows */
    enum standing standing;
    bool was_well;
    bool is_canary;
    bool has_tried;         /* it has applied or refused the change */
    uint64_t well_ms;       /* for how long it has been well on the change */
    uint32_t planned_stage; /* for the caller; each look sets it to 0 */
};

/* The state that the hosts are to run. */
struct fleet_change {
    uint64_t zxid;
    /* The absolute paths that the deploy has changed, with their ancestors. The value of a renamed path is not empty. NULL
     * if the deploy has changed nothing. */
    struct omap *paths;
    bool switches_link; /* nobody knows which watches lead through a link, so all must answer */
};

/* The hosts that may take the change, beside the canaries. */
struct fleet_reach {
    uint64_t rank; /* this field and the scouts are those of a Stage */
    size_t scout_count;
    uint64_t scouts[STAGE_SCOUTS_MAX];
    bool is_all;
    uint64_t all_zxid; /* the entry that has released all hosts, or 0 */
};

/* The caller sets the fields before `hosts` and zeroes the rest. It owns change.paths. */
struct fleet {
    ProtobufCBinaryData path;     /* of the deploy */
    ProtobufCBinaryData canaries; /* patterns as in a RolloutOp; may be empty */
    struct share tolerance;
    bool has_limit;
    uint64_t wait_ms;   /* if has_limit: the time that a host has for its answer */
    bool knows_leaving; /* the replicas set HostReport.left_in_order */
    bool needs_proof;   /* false if no host was there, and the user has allowed that */
    uint64_t turn;
    struct fleet_change change;
    struct fleet_reach reach;

    /* The result of the last look. It points into the table, and is valid as long as that is. */
    struct fleet_host *hosts; /* one for each report, in the same order */
    size_t host_count;
    uint64_t counts[STANDINGS];
    const struct rollout_table *table;

    struct omap *memory_index; /* private to fleet.c */
    struct buffer memories;
};

/* ---- fleet.c ---- */

/* Forgets all hosts, and notes how each is before the change. The table must have all reports. Fails with ERR_MEMORY. */
enum err fleet_take_stock(struct fleet *fleet, const struct rollout_table *table);

/* Finds the standing of each host. Call fleet_take_stock first. Fails with ERR_MEMORY. */
enum err fleet_look(struct fleet *fleet, const struct rollout_table *table, uint64_t now_ms);

/* Gives each host its whole time again, for another change. */
void fleet_restart_waits(struct fleet *fleet);
void fleet_done(struct fleet *fleet);

/* After fleet_take_stock: counts the hosts that are at work on an earlier change. */
uint64_t fleet_count_behind(const struct fleet *fleet);

uint64_t fleet_count_known(const struct fleet *fleet);
uint64_t fleet_count_away(const struct fleet *fleet);

bool fleet_is_above(const struct fleet *fleet, const Wire__Rollout *row);
bool fleet_is_away(const Wire__HostReport *report);

/* True if the host matches one of the patterns, as the replicas decide it. */
bool fleet_matches(ProtobufCBinaryData patterns, ProtobufCBinaryData host);

/* ---- fleet_stage.c ---- */

/* Widens fleet->reach to a share of the present hosts, and on until it has gained a host that was well and that the change
 * concerns, if there is one. Each changed path gets such a host too. The new hosts become STANDING_PENDING. Fails with
 * ERR_MEMORY. */
enum err fleet_widen(struct fleet *fleet, struct share share);

enum outcome_of_stage {
    STAGE_WAITS,
    STAGE_PASSES,
    STAGE_HARMS,    /* too many hosts are not well, or a canary is not */
    STAGE_UNPROVEN, /* no host is well on the new state, or none has tried a changed path */
};

struct fleet_verdict {
    enum outcome_of_stage outcome;
    bool has_fault; /* a refusal or bad health has caused the failure */
    bool has_failed_canary;
    bool
        may_grow; /* STAGE_UNPROVEN: nothing speaks against the change, and a wider stage can prove it */
    const Wire__Rollout *untried; /* STAGE_UNPROVEN: the path that no host has tried, or NULL */
    uint64_t proven_ms; /* STAGE_PASSES: the longest well_ms; UINT64_MAX if no host can tell */
    uint64_t reached;   /* hosts that take part so far */
    uint64_t tolerated; /* how many of them may be not well */
    uint64_t harmed;    /* hosts that were well before, and are not now */
    uint64_t lacking;   /* these, and the present hosts that were not well before either */
};

/* Judges the last look. `is_canary_stage` says that only the canaries have the change. */
struct fleet_verdict fleet_judge(const struct fleet *fleet, bool is_canary_stage);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The hosts of a deploy: how each was before, how it is now, which hosts a stage takes, and whether the stage passes
 * (docs/reference/deploys.md, "When a deploy rolls back"). A "look" takes the reports of one poll, and gives each host its
 * standing. No function here does I/O or reads a clock.
 *
 * A hash of each host's name decides their order. Without -w, a stage waits without a limit for silent hosts that it needs.
 * Once the tolerance would cover them all, they get FLEET_GRACE_MS more, and then count as slow; later stages do not wait
 * for them again. A host that was failing before gets only that time.
 *
 * A stage gains a host that is online and was healthy for each changed path that lacks one. An agent above the deploy's path
 * takes part even if the deployer may not read its path. A host stays refused or unhealthy even if it shuts down afterwards.
 *
 * A new host replaces an offline one even if it starts before that one stops, provided that the path's last change came
 * after the old host joined, and before the new one did.
 */
#pragma once

#include "common/base/array.h"
#include "common/base/omap.h"
#include "fs/ctl/agent/template/value_change.h"
#include "fs/ctl/core/rollout_table.h"
#include "fs/ctl/deploy/machine/share.h"

/* Without a limit from the user, a deploy waits this long for a host that it can do without. It lets a service restart
 * and pass its health check. */
#define FLEET_GRACE_MS 30000u
/* With batches, it waits this long for a host that is busy or in its splay, because the next restart must not overlap. */
#define FLEET_RESTART_MS 300000u

/* The state of a host in a deploy. The order matters: from STANDING_PENDING on, a stage has reached the host. */
enum standing {
    STANDING_IGNORED, /* the rollback service, a replaced host, or a shallow watch above the path */
    STANDING_ABSENT,  /* offline since before its stage */
    STANDING_OUTSIDE, /* its stage has not begun */
    STANDING_PENDING, /* has not answered yet */
    STANDING_HEALTHY, /* runs the new version, and its service is healthy */
    STANDING_STOPPED, /* has the files, but its service is stopped */
    STANDING_LEFT,    /* has shut down cleanly */
    /* The remaining hosts have failed. That counts against the tolerance if they were healthy before. */
    STANDING_REFUSED,   /* its check, its reload or the probe after that has failed */
    STANDING_UNHEALTHY, /* has the new version, but fails its health check or has crashed */
    STANDING_LOST,      /* has died or lost its session */
    STANDING_SLOW,      /* has not answered in time */
    STANDING_SHALLOW,   /* watches without -r, and will never answer */
    STANDING_HELD,      /* another pin holds it back */
    STANDINGS,
};

/* A host's service at the last look before its stage. */
enum before {
    BEFORE_FINE,    /* healthy, and without an error */
    BEFORE_FAILING, /* unhealthy, or the previous version had failed there */
    BEFORE_STOPPED, /* an operator had stopped it */
    BEFORE_BUSY,    /* its command hangs, or it has a local error */
};

struct fleet_host {
    const Wire__HostReport *report;
    size_t row;    /* index in table->rows */
    size_t number; /* its place in the survey, from 1; 0 if it has joined since */
    enum standing standing;
    enum before before;
    bool was_healthy; /* before its stage; fleet.c has the exact rule */
    bool is_canary;
    bool breaks_outage; /* it has been healthy since the survey, or has crashed anew */
    bool is_excused;    /* unhealthy with an earlier version, as its whole path was before */
    bool has_read_change;
    bool has_begun;         /* it has reported since its stage began */
    bool has_tried;         /* it has applied or refused the change */
    uint64_t healthy_ms;    /* for how long it has been healthy on the change */
    uint32_t planned_stage; /* for the caller; each look sets it to 0 */
    uint32_t planned_batch; /* likewise */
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
    uint64_t rank; /* this field and the extra ranks are those of a Stage */
    size_t extra_rank_count;
    uint64_t extra_ranks[STAGE_EXTRA_RANKS_MAX];
    bool is_all;
    uint64_t zxid;     /* the entry that has last admitted hosts */
    uint64_t all_zxid; /* the entry that has released all hosts, or 0 */
};

/* A stage with batches admits its hosts a few at a time. */
struct fleet_batches {
    uint32_t size;   /* in hosts; 0: the deploy has no batches */
    uint32_t number; /* of the present batch, from 1 through all stages */
    uint64_t room;   /* while hosts are added: how many more may join */
    bool has_next;   /* the stage has more hosts to admit */
    /* If not 0, each host under the pin must report on this state. An earlier deploy may have left it on another version,
     * so it may restart although its path has not changed. */
    uint64_t goal_zxid;
};

/* A changed line of .qvalues or .qsecrets that reaches several hosts. */
struct fleet_line {
    char *file; /* owned, like `name`; below the deploy's path */
    char *name;
    struct changed_line change; /* without its name */
    size_t first_number;        /* of the host of change.reaches[0] */
    size_t span;                /* the length of that array */
};

/* A host that the first stage has gained for a line. */
struct fleet_addition {
    const struct fleet_line *line;
    const struct fleet_host *host; /* valid until the next look; NULL if the stage has no room */
};

/* The caller sets the fields before `hosts` and zeroes the rest. The fleet owns change.paths. */
struct fleet {
    ProtobufCBinaryData path;     /* of the deploy */
    ProtobufCBinaryData canaries; /* patterns as in a RolloutOp; may be empty */
    struct share tolerance;
    bool has_limit;
    uint64_t wait_ms;    /* if has_limit: the time that a host has for its answer */
    bool needs_proof;    /* false if no host was there, and the user has allowed that */
    bool goes_back;      /* the change is an earlier version that a deploy had kept */
    uint64_t overdue_ms; /* without a limit: a silent host is slow if it was asked by then */
    uint64_t lock_zxid;
    /* A reached host is pending until it reports on this state or a later one. */
    uint64_t roll_call_zxid;
    uint64_t mark_zxid; /* the entry that has marked the pin as a rollback, or 0 */
    uint64_t
        retry_zxid; /* the entry that has asked the hosts to try a refused version again, or 0 */
    struct fleet_change change;
    struct fleet_reach reach;
    struct fleet_batches batches;

    /* The result of the last look. It points into the table, and is valid as long as that is. */
    struct fleet_host *hosts; /* one for each report, in the same order */
    size_t host_count;
    uint64_t counts[STANDINGS];
    const struct rollout_table *table;

    ARRAY(struct fleet_line) lines;         /* see fleet_values.c */
    ARRAY(struct fleet_addition) additions; /* of fleet_cover_lines; the caller empties it */

    struct omap *memory_index; /* private to fleet.c */
    ARRAY(struct memory) memories;
};

/* ---- fleet.c ---- */

/* Forgets all hosts and any earlier change, and notes how each host is before the change. The table must have all reports. Fails with ERR_MALFORMED. */
enum err fleet_survey(struct fleet *fleet, const struct rollout_table *table);

/* Finds the standing of each host. Call fleet_survey first. Fails with ERR_MALFORMED. */
enum err fleet_look(struct fleet *fleet, const struct rollout_table *table, uint64_t now_ms);

/* Starts the wait and the bake of each host again. Without a limit, a slow host stays slow. */
void fleet_restart_clocks(struct fleet *fleet);
/* Forgets which hosts have crashed, for a rollback. */
void fleet_forget_crashes(struct fleet *fleet);
void fleet_done(struct fleet *fleet);

/* After fleet_survey: counts the hosts that are at work on an earlier change. */
uint64_t fleet_count_behind(const struct fleet *fleet);

/* The same, with all online hosts that say that they are busy. */
uint64_t fleet_count_restarting(const struct fleet *fleet);
/* True if a host under the deploy's pin, online or not, may run a state after `zxid`. */
bool fleet_has_host_ahead(const struct fleet *fleet, uint64_t zxid);

uint64_t fleet_count_known(const struct fleet *fleet);
uint64_t fleet_count_away(const struct fleet *fleet);
uint64_t fleet_count_online(const struct fleet *fleet);

bool fleet_is_away(const Wire__HostReport *report);
bool fleet_reach_has(const struct fleet_reach *reach, uint64_t rank);

/* For qsort and bsearch. */
int fleet_compare_ranks(const void *a, const void *b);

/* True if the host matches one of the patterns, as the replicas decide it. */
bool fleet_matches(ProtobufCBinaryData patterns, ProtobufCBinaryData host);

/* ---- fleet_paths.c ---- */

/* The hosts of one watched path, which follow each other in fleet->hosts. */
struct fleet_group {
    const Wire__Rollout *row;
    struct fleet_host *hosts;
    size_t count;
};

/* Sets *group to the next group. It must start zeroed. */
bool fleet_next_group(const struct fleet *fleet, struct fleet_group *group);

/* True if the row's path is an ancestor of the deploy's. */
bool fleet_is_above(const struct fleet *fleet, const Wire__Rollout *row);

/* True if the deploy has changed something at or below the row's path. */
bool fleet_is_changed(const struct fleet *fleet, const Wire__Rollout *row);

/* True if the row's hosts can tell something about the deploy. */
bool fleet_is_concerned(const struct fleet *fleet, const Wire__Rollout *row);

/* Each new host of the group replaces one absent host that had its key and has shut down cleanly. Gives the replaced
 * hosts STANDING_IGNORED. */
void fleet_ignore_replaced(struct fleet_host *hosts, size_t count);

/* ---- fleet_stage.c ---- */

/* Widens fleet->reach to a share of the present hosts, and by at least one, as far as the batch has room. The new hosts
 * become STANDING_PENDING. */
void fleet_widen(struct fleet *fleet, struct share share);

/* Likewise adds a host that was healthy for each changed path that lacks one. */
void fleet_cover_paths(struct fleet *fleet);

/* Adds one host, and its namesakes, to fleet->reach. Returns false if that has no room. */
bool fleet_admit_host(struct fleet *fleet, const struct fleet_host *host);

/* ---- fleet_verdict.c ---- */

enum outcome_of_stage {
    STAGE_WAITS,    /* the failures are within the tolerance, but some hosts are pending */
    STAGE_PASSES,   /* the same without pending hosts, and with proof that the change works */
    STAGE_FAILS,    /* too many hosts have failed, or a canary has */
    STAGE_UNPROVEN, /* no host is healthy on the new version, or none has tried a changed path */
};

/* Numbers of hosts, of the fleet or of one path. */
struct fleet_score {
    uint64_t reached;   /* hosts that take part so far */
    uint64_t tolerated; /* how many of them may fail */
    uint64_t failed;    /* hosts that were healthy before, and have failed */
    uint64_t lacking;   /* these, and the failed hosts that cause no rollback */
};

struct fleet_verdict {
    enum outcome_of_stage outcome;
    bool has_fault;  /* a command or a service has failed, not only a connection */
    bool is_partial; /* more hosts lack the change than the fleet or a path tolerates */
    bool is_repair;  /* so many hosts were failing that a repair could outweigh a lost one */
    /* STAGE_WAITS: the tolerance would hold even if no pending host ever answered. */
    bool can_spare_pending;
    /* STAGE_UNPROVEN: nothing speaks against the change, and a wider stage can prove it. */
    bool may_grow;
    /* STAGE_PASSES: each changed path has had a healthy host for this long. UINT64_MAX if no host can tell. */
    uint64_t proven_ms;
    struct fleet_score score;
    const struct fleet_host *failed_canary; /* may be NULL */
    const Wire__Rollout *failed_path;       /* the path that fails the stage by itself, or NULL */
    struct fleet_score path_score;          /* STAGE_FAILS: of failed_path */
};

/* Judges the last look, into which the result points. `is_canary_stage` says that only the canaries have the change. */
struct fleet_verdict fleet_judge(const struct fleet *fleet, bool is_canary_stage);

/* ---- fleet_values.c ---- */

/* Describes a host for value_change.h. `name` gets its name, which is empty if it is hidden. */
struct value_host fleet_value_host(const struct fleet_host *host,
                                   char name[static HOST_NAME_BYTES_MAX + 1]);

/* After fleet_survey: adds the lines that change values of this group's hosts. `dir` is the group's path below that of the
 * deploy: empty, or with a slash at its end. */
void fleet_add_lines(struct fleet *fleet, const struct fleet_group *group, const char *dir,
                     struct values *before, struct values *after);
void fleet_forget_lines(struct fleet *fleet);

/* Widens fleet->reach until it has the best host of each line, and adds to fleet->additions. */
void fleet_cover_lines(struct fleet *fleet);

/* Takes a verdict on the first stage, and makes it STAGE_UNPROVEN if it passes although no host has proven a line. Returns
 * that line, or NULL. */
const struct fleet_line *fleet_check_lines(const struct fleet *fleet,
                                           struct fleet_verdict *verdict);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions of the agent, which applies each new version of a path on its host. No function does I/O.
 *
 * A driver calls agent_step, carries out the returned action, and passes its result to the next call. So exactly one
 * action is under way. A zeroed result means success. A "round" handles one version, from FETCH to RELEASE.
 */
#pragma once

#include "fs/ctl/agent/health.h"
#include "fs/ctl/agent/schedule.h"

/* The contents of the last two commits, or 0. They outlast the process, so that it recognises a rollback after a reboot. */
struct agent_commits {
    uint64_t last;
    uint64_t previous;
};

struct agent_config {
    struct agent_commits commits; /* of earlier processes */
    bool installs;
    bool has_check;
    bool has_exec;
    bool has_unit;
    bool has_health_check;
    bool rolls_back; /* must be set with `installs` */
    bool is_daemon;  /* it may start at boot, before the things that its commands need */
    bool is_once;    /* exit after the first change */
    uint64_t debounce_ms;
    uint64_t splay_ms;
    uint64_t retry_ms;
    uint64_t health_interval_ms;
};

/* ---- actions ---- */

/* Each comment ends with the results besides AGENT_OK, and the fields of the event that the driver sets. */
enum agent_do {
    /* Sleep until `at_ms`, a change or a signal. An early return is harmless. */
    AGENT_DO_WAIT,
    /* Read the version that the tree or a pin names. MISSING, EXPIRED, TRANSIENT, CANCELED; `version`. */
    AGENT_DO_FETCH,
    /* Hand that version to the commands. FAILED, TRANSIENT, CANCELED; `view`. */
    AGENT_DO_PREPARE,
    /* Run the check: on the new version, on that version once it is in place, or on the version that the host runs. From
     * `at_ms` on, kill it if the host should have another version. FAILED, TRANSIENT, CANCELED; `status`. */
    AGENT_DO_CHECK,
    AGENT_DO_CHECK_IN_PLACE,
    AGENT_DO_CHECK_CURRENT,
    /* Wait while the unit is starting or stopping. FAILED; `probe`. */
    AGENT_DO_AWAIT_UNIT,
    /* Keep a rollback copy. With `installs`, open the transaction and replace the files. FAILED, TRANSIENT;
     * `is_unchanged`. */
    AGENT_DO_INSTALL,
    /* The same, for the files that CHECK_IN_PLACE has rendered. */
    AGENT_DO_REINSTALL,
    /* Make the service use the files that are in place. FAILED, TRANSIENT; `status`, and `probe` of the unit alone. */
    AGENT_DO_RELOAD,
    /* Sleep until `at_ms`, even after a signal, and probe the service. `probe`, `status`. */
    AGENT_DO_PROBE,
    /* Close the transaction with the new files. FAILED, TRANSIENT. */
    AGENT_DO_COMMIT,
    /* Put the previous files back. TRANSIENT; FAILED closes the transaction with the files as they are. */
    AGENT_DO_RESTORE,
    /* Hand the previous version to `exec`. MISSING, TRANSIENT; `version.content`. */
    AGENT_DO_PREPARE_PREVIOUS,
    /* Close the transaction with the previous files. */
    AGENT_DO_ABORT,
    /* Send agent->report with agent->health.verdict. */
    AGENT_DO_REPORT,
    /* Repeat the last report if the verdict or report.is_unproven has changed. */
    AGENT_DO_REPORT_HEALTH,
    /* Remove the private copies of this round. */
    AGENT_DO_RELEASE,
    /* Exit with agent->exit_status. */
    AGENT_DO_EXIT,
};

/* The notes that the driver logs or reports before it carries out the action. */
enum agent_note {
    AGENT_NOTE_APPLYING = 1 << 0, /* the first command for the new version follows */
    AGENT_NOTE_ADOPTED = 1 << 1,  /* the host runs the new version */
    AGENT_NOTE_REFUSED = 1 << 2,  /* the output of the failed action belongs to the report */
    AGENT_NOTE_WAITING = 1 << 3,  /* the failed action is tried again: send agent_waiting_report */
    AGENT_NOTE_KEPT_UNHEALTHY = 1 << 4,
    AGENT_NOTE_UNFINISHED = 1 << 5, /* an earlier process has left its transaction open */
    AGENT_NOTE_ROLLING_BACK = 1 << 6,
    AGENT_NOTE_NO_PREVIOUS = 1 << 7,
    AGENT_NOTE_ROLLBACK_FAILED = 1 << 8,
    AGENT_NOTE_STILL_UNHEALTHY = 1 << 9,
};

struct agent_action {
    enum agent_do kind;
    uint64_t at_ms;
    unsigned notes; /* of enum agent_note */
};

/* ---- events ---- */

enum agent_result {
    AGENT_OK,
    AGENT_FAILED,    /* because of the version */
    AGENT_TRANSIENT, /* because of the host, as with a full disk */
    AGENT_CANCELED,  /* by a signal, lost contact or another version */
    AGENT_MISSING,   /* there is no such node or version */
    AGENT_EXPIRED,   /* the history has dropped the pinned version */
};

struct agent_version {
    uint64_t zxid;    /* it includes all log entries up to this one; also set for AGENT_MISSING */
    uint64_t content; /* a hash of all that the commands get; 0 if unknown */
    uint64_t id;      /* the same, but it changes when the same content is written again */
    bool has_history;
    bool is_pinned;
    bool is_directory;
    bool has_moved; /* a link now leads to another node */
};

/* The files that the check sees at the place of the installation. */
enum agent_view {
    AGENT_VIEW_NEW, /* the new files; also without `installs` */
    AGENT_VIEW_OLD, /* the old files */
};

struct agent_event {
    /* The driver sets these five in every event. */
    uint64_t now_ms;
    uint64_t random;
    bool is_stopping;     /* a signal or an error ends the agent */
    bool has_transaction; /* one is open, possibly from an earlier process */
    bool
        has_new_templates; /* the prepared version has other templates or values than the last commit */

    enum agent_result result;
    int status; /* the exit status of a failure */
    struct agent_version version;
    enum agent_view view;
    enum probe probe;
    bool is_unchanged; /* the files were in place already */
};

/* ---- the machine ---- */

/*  STARTING -> IDLE <-> MONITORING
 *               |
 *           FETCHING -> [RESETTING] -> ASSESSING -> PREPARING -> CHECKING -> [COMPARING]
 *                                                                                |
 *           RELOADING <- [REINSTALLING] <- [RECHECKING] <- INSTALLING <- AWAITING_UNIT
 *               |   \______________\_____________\____________\___
 *            PROVING ---------------------------------------------+ failure
 *               |                                                 v
 *          COMMITTING     RESTORING -> CLEANING -> PREPARING_BACK -> RELOADING_BACK -> PROVING_BACK
 *               |                                                                          |
 *           REPORTING <--------------------------------------------------------------- ABORTING
 *               |
 *           RELEASING -> IDLE or ENDED
 *
 * A round skips the states that have nothing to do. A failure before INSTALLING leads to CLEANING. */
enum agent_state {
    AGENT_STARTING,
    AGENT_IDLE,
    AGENT_MONITORING, /* the routine probe */
    AGENT_FETCHING,
    AGENT_RESETTING, /* takes back the files of an earlier try */
    AGENT_ASSESSING, /* is the service healthy before the change? */
    AGENT_PREPARING,
    AGENT_CHECKING,
    AGENT_COMPARING, /* has the check failed because of the old files? */
    AGENT_AWAITING_UNIT,
    AGENT_INSTALLING,
    AGENT_RECHECKING,
    AGENT_REINSTALLING,
    AGENT_RELOADING,
    AGENT_PROVING,
    AGENT_COMMITTING,
    AGENT_RESTORING,
    AGENT_CLEANING, /* the check compiles its tables from the current version again */
    AGENT_PREPARING_BACK,
    AGENT_RELOADING_BACK,
    AGENT_PROVING_BACK,
    AGENT_ABORTING,
    AGENT_REPORTING,
    AGENT_RELEASING,
    AGENT_ENDED,
};

/* The fields are those of wire.proto's ReportOp. */
struct agent_report {
    uint64_t zxid;
    uint64_t running_zxid;
    bool is_refused;
    int exit_status;
    bool is_unproven; /* the host keeps this version, but has never been healthy with it */
};

enum agent_outcome {
    AGENT_OUTCOME_RECOVERY, /* the round has no version, and only cleans up after another one */
    AGENT_OUTCOME_REPORT,
    AGENT_OUTCOME_SILENT,
    AGENT_OUTCOME_REPEAT,
    AGENT_OUTCOME_BACK_OFF,
};

struct agent_round {
    struct agent_version version;
    enum agent_outcome outcome;
    enum agent_view view;
    int check_status;          /* of the first run */
    int reload_status;         /* of a failure that is not rolled back */
    enum probe unit;           /* before the installation */
    enum series proof;         /* only SERIES_PATIENT can refuse the version */
    uint64_t previous_content; /* the target of a rollback */
    bool is_unchanged;
    bool reloads_previous;
    bool has_rolled_back; /* and the service is healthy */
};

/* The agent's knowledge of its host. A hash is 0 if unknown. */
struct agent_host {
    struct agent_commits commits;
    uint64_t running_content;
    uint64_t installed_content; /* of the last commit */
    uint64_t healthy_content;   /* of the commit before it, if the service was healthy to its end */
    unsigned rollback_retries;  /* since the last commit */
    uint64_t seen_id;           /* the version of the last report */
    uint64_t refused_id;        /* a version that is not tried again */
    enum verdict before;        /* the health before the newest change */
    bool has_adopted;           /* this process has applied a version */
    bool owes_reload;           /* the service may have other files than the committed ones */
    bool owes_check;            /* the check has last run on a version that is not committed */
};

/* When the agent applies the same version once more. */
enum agent_again {
    AGENT_AGAIN_NEVER,
    AGENT_AGAIN_STARTED, /* the unit was stopped, so `exec` has not run */
    AGENT_AGAIN_HEALTHY, /* the reload of an unhealthy service has failed */
};

/* The driver may read all fields, and changes none. */
struct agent {
    struct agent_config config;
    enum agent_state state;
    struct agent_event event; /* the newest one */
    unsigned notes;           /* for the next action */
    struct schedule schedule;
    struct health health;
    struct agent_host host;
    struct agent_round round;
    struct agent_report report;
    enum agent_again again;
    uint64_t again_ms;
    uint64_t probe_ms;
    unsigned boot_tries;
    unsigned canceled_checks; /* in a row */
    int exit_status;
};

void agent_init(struct agent *agent, const struct agent_config *config);

/* Takes the result of the last action, and returns the next one. The first event has no result. */
struct agent_action agent_step(struct agent *agent, const struct agent_event *event);

/* The driver may call the following functions during any action. After the first two, it ends an AGENT_DO_WAIT. */

/* The entry `zxid` has changed the path or a pin. */
void agent_on_change(struct agent *agent, uint64_t zxid, uint64_t now_ms);

/* SIGHUP: the next round applies its version, even if the host runs it or has refused it. */
void agent_on_hangup(struct agent *agent);

/* The ensemble is at `newest_zxid`, and has `running_zxid` or 0 from this host's last report. */
void agent_on_own_report(struct agent *agent, uint64_t newest_zxid, uint64_t running_zxid);

/* The path has got a history at `zxid`, and has not changed since the last round. */
void agent_on_new_history(struct agent *agent, uint64_t zxid);

/* Returns the report of a host that has no result for the new version yet. */
struct agent_report agent_waiting_report(const struct agent *agent);

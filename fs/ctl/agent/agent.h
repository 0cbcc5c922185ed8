/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions of the agent, which applies each new version of a path on its host. No function does I/O.
 *
 * A driver calls agent_step, carries out the returned action, and passes its result to the next call. So exactly one
 * action is under way. A zeroed result means success. A "round" handles one version, from FETCH to RELEASE.
 */
#pragma once

#include "fs/ctl/agent/agent_action.h"
#include "fs/ctl/agent/schedule.h"

/* The contents of the last two commits, or 0; a rollback has no previous one.
 * They outlast the process, so that it recognises a rollback after a reboot. */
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
    bool restarts;   /* the unit gets a restart instead of a reload */
    bool rolls_back; /* must be set with `installs` */
    bool is_daemon;  /* it may start at boot, before the things that its commands need */
    bool is_once;    /* exit after the first change */
    bool has_retry;  /* the user has chosen retry_ms */
    uint64_t debounce_ms;
    uint64_t splay_ms;
    uint64_t retry_ms;
    uint64_t health_interval_ms;
};

/*  STARTING -> IDLE <-> MONITORING
 *               |
 *               |  .-> CONFIRMING -> REPORTING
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
    AGENT_STARTING, /* Nothing is known of the host. An earlier process may have left its transaction open. */
    AGENT_IDLE, /* No round is under way. A transaction is open only between two tries of a version. */
    AGENT_MONITORING, /* The same, during the routine probe. */
    AGENT_FETCHING,   /* A round has begun, and has no version yet. */
    AGENT_CONFIRMING, /* The host runs this version already. The report may end a bake, so it waits for a probe. */
    AGENT_RESETTING, /* The files of an earlier try are in place, and must go first. */
    AGENT_ASSESSING, /* The host is untouched, so a probe shows its health before the change. */
    AGENT_PREPARING, /* host.before is known, and no command has seen the version. */
    AGENT_CHECKING,  /* The previous files are in place, and the version is untested. */
    AGENT_COMPARING, /* The check has failed, but it has seen the previous files, which may be the cause. */
    AGENT_AWAITING_UNIT, /* The version may be installed, but the unit may be starting or stopping. */
    AGENT_INSTALLING,    /* The transaction opens. The host may have a mix of two versions. */
    AGENT_RECHECKING,    /* The new files are in place, and no check has seen them there. */
    AGENT_REINSTALLING, /* They have passed, but lack what the first check has not rendered. */
    AGENT_RELOADING,  /* The checked files are in place, and the service may have either version. */
    AGENT_PROVING,    /* The service has been told of them, and has not been healthy since. */
    AGENT_COMMITTING, /* The files stay, whatever the health is. */
    AGENT_RESTORING,  /* The round has failed, and the new files are still in place. */
    AGENT_CLEANING, /* The previous files are in place, but the check has last compiled its tables from others. */
    AGENT_PREPARING_BACK, /* The service may have the failed version, and `exec` lacks the previous one. */
    AGENT_RELOADING_BACK, /* The commands have the previous version, and the service may have either. */
    AGENT_PROVING_BACK, /* The service has been told of the previous version. The probe changes no file. */
    AGENT_ABORTING,  /* The rollback is over, and only its transaction is still open. */
    AGENT_REPORTING, /* The host is as the report says. */
    AGENT_RELEASING, /* The round is over, and only its private copies are left. */
    AGENT_ENDED,     /* exit_status is final. */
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

/* Why a version is a rollback. Its files stay once they have passed the check, because the others have done the harm. */
enum agent_rollback {
    AGENT_ROLLBACK_NO,
    AGENT_ROLLBACK_GUESSED, /* it is the host's previous content; no pin tells that to a host that was offline */
    AGENT_ROLLBACK_MARKED, /* a pin takes back the version that the host runs */
};

struct agent_round {
    struct agent_version version;
    enum agent_rollback rollback;
    bool has_restarted;
    uint64_t ready_ms; /* the end of the wait for a young unit, or 0 */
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
    uint64_t seen_id;           /* the version of the last report */
    uint64_t refused_id;        /* a version that is not tried again */
    uint64_t refused_content;   /* of that version */
    enum verdict before;        /* the health before the newest change */
    bool had_exited;            /* the unit had exited before that change, and has not run since */
    bool has_adopted;           /* this process has applied a version */
    bool owes_reload;           /* the service may have other files than the committed ones */
    bool owes_check;            /* the check has last run on a version that is not committed */
};

/* When the agent applies the same version once more. */
enum agent_again {
    AGENT_AGAIN_NEVER,
    AGENT_AGAIN_STARTED, /* the unit did not run, so `exec` has not run */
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

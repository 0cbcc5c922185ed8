/* SPDX-License-Identifier: Apache-2.0
 *
 * The actions that the agent's state machine asks of its driver, and the events that answer them. See agent.h.
 */
#pragma once

#include "fs/ctl/core/local/health.h"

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
    /* Sleep until `at_ms`, and wait while the unit is starting or stopping. FAILED, TOO_EARLY; `probe`, `is_healthy`. */
    AGENT_DO_AWAIT_UNIT,
    /* Keep a copy for a later rollback (kept.h). With `installs`, open the transaction and replace the files. FAILED, TRANSIENT;
     * `is_unchanged`. */
    AGENT_DO_INSTALL,
    /* The same, for the files that CHECK_IN_PLACE has rendered. */
    AGENT_DO_REINSTALL,
    /* The same wait; then make the service use the files that are in place. FAILED, TRANSIENT, TOO_EARLY; `status`, and
     * `probe` of the unit alone. */
    AGENT_DO_RELOAD,
    /* Restart the unit, unless it is stopped. It has the results of a reload, but never comes too early. */
    AGENT_DO_RESTART,
    /* Sleep until `at_ms`, even after a signal, and probe the service. `probe`, `status`, `active_ms`. */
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
    AGENT_NOTE_KEPT_ROLLBACK = 1 << 10,
    AGENT_NOTE_RESTARTING = 1 << 11,
    AGENT_NOTE_EARLIER_VALUES = 1 << 12, /* the next round of this rollback takes those */
};

struct agent_action {
    enum agent_do kind;
    uint64_t at_ms;
    unsigned notes; /* of enum agent_note */
    /* These two belong to the actions on the unit. A reload comes too early for a unit that has been active for less than
     * young_ms, unless the health check passes. */
    uint64_t young_ms;
    bool starts_exited; /* start the unit even after PROBE_EXITED */
};

/* ---- events ---- */

enum agent_result {
    AGENT_OK,
    AGENT_FAILED,    /* because of the version */
    AGENT_TRANSIENT, /* because of the host, as with a full disk */
    AGENT_CANCELED,  /* by a signal, lost contact or another version */
    AGENT_MISSING,   /* there is no such node or version */
    AGENT_EXPIRED,   /* the history has dropped the pinned version */
    AGENT_TOO_EARLY, /* nothing was done, because the unit may not handle a reload yet */
};

struct agent_version {
    uint64_t zxid;    /* it includes all log entries up to this one; also set for AGENT_MISSING */
    uint64_t content; /* a hash of all that the commands get; 0 if unknown */
    uint64_t id;      /* the same, but it changes when the same content is written again */
    /* For a pinned host: this version takes back all that hosts have applied after that zxid. It is the pin's mark of a
     * rollback, or else the pinned zxid itself, as after the death of a deploy. 0 if the host is not pinned. */
    uint64_t rollback_zxid;
    uint64_t deploy_zxid; /* the lock of the running deploy that admits this host, or 0 */
    bool has_history;
    bool has_batches; /* the path has a pin with batches, which may admit this host or not */
    bool is_pinned;
    /* The host may keep this version only while it is healthy; see agent_choose_zxid. */
    bool is_held;
    /* It is the version of a pin with batches, to which no deploy rolls back. A held host takes it only if it is unhealthy. */
    bool is_fallback;
    bool is_awaited; /* a deploy must learn that this host is not at work on a change */
    bool is_directory;
    bool has_moved; /* a link now leads to another node */
};

/* The files that the check sees at the place of the installation. */
enum agent_view {
    AGENT_VIEW_NEW, /* the new files; also without `installs` */
    AGENT_VIEW_OLD, /* the old files */
};

struct agent_event {
    /* The driver sets these six in every event. */
    uint64_t now_ms;
    uint64_t random;
    bool is_stopping;     /* a signal or an error ends the agent */
    bool has_transaction; /* one is open, possibly from an earlier process */
    /* This round's rollback can be rendered with values that it has not tried yet (proven_values.h). */
    bool has_earlier_values;
    bool has_unproven_values; /* the host has never been healthy with those of this try */

    enum agent_result result;
    int status; /* the exit status of a failure */
    struct agent_version version;
    enum agent_view view;
    enum probe probe;
    uint64_t active_ms; /* when the unit has last become active; 0 if unknown */
    bool is_unchanged;  /* the files were in place already, and not by an edit on the host */
    bool is_healthy;    /* a young unit has passed the health check */
    bool is_disk_full;  /* a check has failed, and a full disk may be the cause */
};

/* SPDX-License-Identifier: Apache-2.0
 *
 * The agent applies each new version of a path on its host, and returns to the previous version if the new one fails.
 *
 * The obvious way is to copy the files and reload the service. But a version can pass its check and still kill the
 * service. The agent can also die between two files, which leaves a mix of two versions. Nor can it simply download the
 * previous version again: the bad one may have cut the host off from the ensemble. So the installation is a local
 * transaction (fs/ctl/agent/install/install.h). It first saves the files that it replaces, and it stays open until the
 * service has been reloaded and probed. A "probe" looks at the systemd unit and runs the health check.
 *
 * A "round" handles one version. In this one, the host runs zxid 100, and zxid 120 crashes nginx:
 *
 *     state            the action                              installed    nginx has    transaction
 *     FETCHING         download 120 into a private copy        100          100
 *     ASSESSING        probe: healthy                          100          100
 *     CHECKING         `nginx -t` on that copy: passes         100          100
 *     INSTALLING       save the files, and replace them        120          100          open
 *     RELOADING        reload the unit                         120          120          open
 *     PROVING          probe: dead                             120          -            open
 *     RESTORING        put the saved files back                100          -            open
 *     RELOADING_BACK   reload the unit, which starts it        100          100          open
 *     PROVING_BACK     probe: healthy                          100          100          open
 *     ABORTING         close the transaction                   100          100
 *     REPORTING        "refused 120, runs 100"                 100          100
 *
 * Only SIGHUP or a restart makes the agent try 120 again. If it dies during the round, the next process finds the open
 * transaction, and begins with RESTORING. If only the probe fails, and the service was as unhealthy before, the new
 * files stay, because they may be a part of the fix. Without `installs` there is no transaction: the rollback runs `exec` with the
 * previous version (kept.h).
 *
 * That was the host's own rollback, which changes nothing in the tree. A deploy's rollback (fs/ctl/deploy/deploy.h) is
 * different: it reaches the host as one more version, which has the earlier content. A host that has that content
 * already only confirms it. On any other host it takes an ordinary round, except that a failed reload or probe keeps
 * the files (enum agent_rollback).
 *
 * A "fallback" is the third kind. A pin with batches holds a host at 120, the host gets unhealthy, and so it tries the pinned
 * version 100 by itself. It cannot tell whether 120 has failed late or a dependency is down, and 100 may no longer work. So
 * 100 stays only if it cures the host. Otherwise the host returns to 120, and tries again after a pause if it is still
 * unhealthy, because both causes may have come together. That pause doubles from 30 s to 8 minutes, and is the longest at once
 * if 100 has killed a unit that still ran. A stopped service causes no fallback, and neither does one that is still starting,
 * for up to `retry` after the start of its unit or its agent. But a held host returns to 100 while its service starts if its
 * agent starts behind a link that a later deploy or abort has switched again.
 *
 * At a boot, the commands may need something that is not up yet. So an agent with a watch file or a `state` that has applied
 * no version since its start tries a refused one again, at most 8 times, after pauses that double from 2 s. The tries end
 * once two rollbacks in a row have left the service healthy or stopped, because the host was ready then. With `installs` the
 * very first rollback is enough, so that a bad version does not hit a running service again; if the service comes up just before
 * that rollback, the host stays refused. An agent that does not roll back makes all its tries. A later change of the path or
 * its pin resumes them, unless the pin has batches. With batches they also end if the service was healthy before the
 * version, and the reload of the rollback works.
 *
 * The functions of this header only decide, and do no I/O. A driver calls agent_step, carries out the returned action
 * (agent_action.h), and passes its result to the next call. So exactly one action is under way. A zeroed result means
 * success. driver.c is the driver of `quorumctl watch`, and tests/fleet has one in virtual time. agent.c lists the
 * invariants; agent_apply.c and agent_rollback.c have the steps of a round.
 */
#pragma once

#include "fs/ctl/agent/machine/agent_action.h"
#include "fs/ctl/agent/machine/schedule.h"

/* The content hashes of the last two commits, or 0. After the commit of a rollback, `previous` is 0. Both outlast the
 * process, so that the agent recognises a rollback after a reboot. */
struct agent_commits {
    uint64_t last;
    uint64_t previous;
};

struct agent_config {
    struct agent_commits commits; /* of earlier processes */
    bool installs;                /* the agent puts the files in place, in a transaction */
    bool has_check;
    bool has_exec;
    bool has_unit;
    bool has_health_check;
    bool restarts;   /* the unit gets a restart instead of a reload */
    bool rolls_back; /* after a failed reload or probe; always set with `installs` */
    bool is_daemon;  /* it may start at boot, before the things that its commands need */
    bool is_once;    /* exit after the first change */
    bool has_retry;  /* the user has chosen retry_ms */
    uint64_t debounce_ms;
    uint64_t splay_ms;
    uint64_t retry_ms;
    uint64_t health_interval_ms;
};

/* A round goes through these rows from the top, and skips each state that has nothing to do.
 *
 *   no round      STARTING -> IDLE <-> MONITORING
 *   1. fetch      FETCHING -> ASSESSING, or RESETTING after an earlier try, or CONFIRMING and then row 5
 *   2. check      PREPARING -> CHECKING -> COMPARING -> AWAITING_UNIT
 *   3. apply      INSTALLING -> RECHECKING -> REINSTALLING -> RELOADING -> PROVING -> COMMITTING, and then row 5
 *   4. roll back  RESTORING -> CLEANING -> PREPARING_BACK -> RELOADING_BACK -> PROVING_BACK -> ABORTING
 *   5. end        REPORTING -> RELEASING -> IDLE or ENDED
 *
 * A failure leads to row 4: to RESTORING if a transaction is open, and otherwise to CLEANING. Only a reload or commit
 * that will be tried again skips that row, and leaves the transaction open. The three states with BACK
 * follow only if the service may have loaded the failed version. A state lasts as long as its action. */
enum agent_state {
    /* The agent knows nothing of the host yet. An earlier process may have left its transaction open. */
    AGENT_STARTING,
    /* No round is under way. A transaction is open only if the last round has to be tried again. */
    AGENT_IDLE,
    /* No round is under way, and the routine probe runs. Its result changes no file. */
    AGENT_MONITORING,

    /* A round has begun, and has no version yet. */
    AGENT_FETCHING,
    /* The host runs this content already, so it needs no check and no reload. The report may end a bake, so it waits
     * for a probe. */
    AGENT_CONFIRMING,
    /* An earlier try has left its transaction open. The saved files must be put back before this try. */
    AGENT_RESETTING,
    /* The round has not touched the host, so a probe shows the service's health before the change. */
    AGENT_ASSESSING,

    /* host.before is known. No command has seen the version, and its templates are not rendered. */
    AGENT_PREPARING,
    /* The private copy is ready for the check. The previous files are still installed. */
    AGENT_CHECKING,
    /* The check has failed, but it has seen the installed files too (AGENT_VIEW_OLD), so they may be the cause. If
     * it passes on the current version, the new one is refused. If not, RECHECKING decides. */
    AGENT_COMPARING,
    /* The version is ready to be installed. But a unit that is starting must not read a mix of two versions. */
    AGENT_AWAITING_UNIT,

    /* The transaction opens. The host may have a mix of two versions. */
    AGENT_INSTALLING,
    /* The new files are installed, and the service is not reloaded yet. The first check could not see them at their
     * place, so it runs again. */
    AGENT_RECHECKING,
    /* The second check has passed. The first one had failed, so the installed version may lack files that a check
     * writes. */
    AGENT_REINSTALLING,
    /* The checked files are installed. The service may have either version. */
    AGENT_RELOADING,
    /* The service was reloaded, or needed no reload. No probe has passed since, and a rollback is still possible. */
    AGENT_PROVING,
    /* The new files are to stay: the service is healthy, or the previous files would not help. The transaction is
     * still open. */
    AGENT_COMMITTING,

    /* The round has failed or was cut short, and the transaction is open. Some or all of the new files are
     * installed. */
    AGENT_RESTORING,
    /* The previous files are installed, but the check has last run on the failed version. It may have written files
     * elsewhere, as postmap does, so it runs on the previous version again. */
    AGENT_CLEANING,
    /* The service may have loaded the failed version. `exec` has no private copy of the previous one yet. */
    AGENT_PREPARING_BACK,
    /* The files and `exec` have the previous version. The service may have either. */
    AGENT_RELOADING_BACK,
    /* The service was reloaded with the previous version. Its files stay, whatever the probe finds. */
    AGENT_PROVING_BACK,
    /* The rollback is over, and only its transaction is still open. */
    AGENT_ABORTING,

    /* `report` describes the host, and is not sent yet. */
    AGENT_REPORTING,
    /* The round is over, and only its private copies are left. */
    AGENT_RELEASING,
    /* exit_status is final. */
    AGENT_ENDED,
};

/* The fields are those of wire.proto's ReportOp. */
struct agent_report {
    uint64_t zxid;
    uint64_t running_zxid;
    bool is_refused;
    enum agent_state failed_state; /* with is_refused */
    int exit_status;
    bool is_unproven; /* the host keeps this version, but has never been healthy with it */
    bool is_outdated; /* a SIGHUP asks for a round that has no result yet */
};

/* How a round ends. */
enum agent_outcome {
    /* The round has no version. It only rolls back an earlier round, at the agent's start or end. */
    AGENT_OUTCOME_RECOVERY,
    /* The host has applied or refused the version, and reports that. */
    AGENT_OUTCOME_REPORT,
    /* The round is complete without a report: the pinned version is reported already, or a signal may have caused
     * the failure. */
    AGENT_OUTCOME_SILENT,
    /* A signal, lost contact or a newer version has cut the round short. Another one follows soon. */
    AGENT_OUTCOME_REPEAT,
    /* The host has had an error such as a full disk, or the reload gets another try. Another round follows after a
     * pause. */
    AGENT_OUTCOME_BACK_OFF,
};

/* Whether the version of a round takes back the one that the host runs. Such a version must pass the check like any other.
 * But its files stay even if the reload or the probe fails: the bad version may have broken the service, and the host's
 * own rollback would install that version again. If the host has run the files before, it may restart the unit. */
enum agent_rollback {
    /* The version is an ordinary change. */
    AGENT_ROLLBACK_NO,
    /* It has the content of commits.previous. A host that was offline during a deploy's rollback finds no pin, and
     * has only this sign. The host still refuses the version if that kills the unit, as after a migration of
     * its data. A fallback has this value too, but any failure refuses it. */
    AGENT_ROLLBACK_GUESSED,
    /* A pin takes back the version that the host runs (agent_version.rollback_zxid). A pin without a mark does that
     * too, as after a deploy has died. */
    AGENT_ROLLBACK_MARKED,
};

/* Each round starts with a zeroed one. */
struct agent_round {
    struct agent_version version;
    enum agent_rollback rollback;
    bool has_restarted; /* the unit, after the reload of a rollback had failed */
    uint64_t ready_ms;  /* the end of the wait for a unit that has only just started, or 0 */
    enum agent_outcome outcome;
    enum agent_view view;
    /* The round only repeats a check that has failed on a full disk. The refusal stands until the check passes, so that a deploy
     * does not wait for the host. */
    bool repeats_check;
    bool has_lacked_room; /* a run of the check has failed on a full disk */
    int check_status;     /* of the first run */
    int reload_status;    /* of a failed reload whose files stay */
    enum probe unit;      /* before the installation */
    enum series proof;    /* only SERIES_PATIENT can refuse the version */
    bool is_unchanged;    /* the host had these files already */

    /* The host's own rollback. */
    uint64_t previous_content; /* its target */
    bool reloads_previous;     /* the service may have loaded the failed version */
    bool has_rolled_back;      /* it is complete, and the probe has passed */
};

/* Whether the unit had exited with 0 before the newest round, and has not run since. No rollback starts such a unit. */
enum agent_exit {
    AGENT_EXIT_NO,
    /* That round has brought no change, as at the agent's start. So the version that the host runs may be the cause. */
    AGENT_EXIT_FOUND,
    /* The exit came before the change, so it says nothing about that. The unit counts as stopped. */
    AGENT_EXIT_BEFORE_CHANGE,
};

/* The agent's knowledge of its host. A hash is 0 if unknown. */
struct agent_host {
    struct agent_commits commits;
    uint64_t running_content;   /* the version that the service has loaded */
    uint64_t installed_content; /* of the last commit */
    uint64_t seen_id;           /* the version of the last report */
    uint64_t refused_id;        /* a version that is not tried again */
    uint64_t refused_content;   /* of that version */
    /* If that version has failed before it reached the service: when. A later deploy makes the host try it again. Else 0. */
    uint64_t retry_after_zxid;
    enum verdict before; /* the health before the newest change */
    enum agent_exit exit;
    uint64_t
        started_ms; /* the last sign that the service starts: a boot, a reload, or the state of its unit */
    uint64_t probed_ms;         /* the last probe */
    uint64_t healthy_ms;        /* the last one that has passed */
    uint64_t fallback_ms;       /* no fallback begins before this time */
    uint64_t fallback_pause_ms; /* the last such pause; 0 once the host has been healthy after it */
    bool is_held;               /* that of the last fetched version */
    bool has_adopted;           /* this process has applied a version */
    bool owes_reload;           /* the service may have other files than the committed ones */
    bool awaits_room;           /* the check of the refused version has failed on a full disk */
    bool owes_check;            /* the check has last run on a version that is not committed */
};

/* When the agent applies the same version once more. */
enum agent_again {
    /* No probe causes another round. */
    AGENT_AGAIN_NEVER,
    /* The unit was down, so `exec` has not run. A round follows once the unit has started. */
    AGENT_AGAIN_STARTED,
    /* The reload of an unhealthy service has failed. A round follows once the service is healthy. */
    AGENT_AGAIN_HEALTHY,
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
    uint64_t again_ms; /* when the same version is applied again, after SIGHUP or at a boot */
    uint64_t probe_ms; /* when the next routine probe is due */
    unsigned boot_tries;
    /* The last rollback has worked. With `installs` it starts as true, so that a bad version fails a service only once. */
    bool was_ready;
    bool has_booted; /* some rollback has shown that the boot was not the cause of a failure */
    unsigned canceled_checks; /* in a row */
    int exit_status;
};

void agent_init(struct agent *agent, const struct agent_config *config);

/* Takes the result of the last action, and returns the next one. The first event has no result. */
struct agent_action agent_step(struct agent *agent, const struct agent_event *event);

/* The driver may call the following functions during any action. After the first three, it ends an AGENT_DO_WAIT. */

/* The entry `zxid` has changed the path or a pin. */
void agent_on_change(struct agent *agent, uint64_t zxid, uint64_t now_ms);

/* A step of a deploy's rollback has pinned the host to `pinned_zxid`, and waits for its report. */
void agent_on_awaited(struct agent *agent, uint64_t pinned_zxid);

/* SIGHUP: the next round applies its version, even if the host runs it or has refused it. */
void agent_on_hangup(struct agent *agent);

/* The ensemble is at `newest_zxid`, and has `running_zxid` or 0 from this host's last report. */
void agent_on_own_report(struct agent *agent, uint64_t newest_zxid, uint64_t running_zxid);

/* The result of the last round holds at `zxid` too: the path has only got a history, or only names that are left out have changed. */
void agent_on_no_change(struct agent *agent, uint64_t zxid);

/* Returns the version for a host that a pin with batches does not admit. The host is "held" at a version that is newer
 * than the pinned one, unless a fallback is due. */
uint64_t agent_choose_zxid(const struct agent *agent, uint64_t pinned_zxid);

/* Returns the report of a host that has no result for the new version yet. */
struct agent_report agent_waiting_report(const struct agent *agent);

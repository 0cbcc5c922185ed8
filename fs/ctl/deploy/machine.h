/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions of a deploy (docs/using/deploying.md). The machine does no I/O and reads no clock: it returns an action,
 * and the driver answers with an event. deploy.c drives it for `quorumctl deploy`, and tests/fleet in virtual time.
 *
 * The driver first takes the deploy lock, with the operation of machine_lock_op. It
 * passes the success as the first event, and calls machine_step until the action is DO_EXIT.
 */
#pragma once

#include "fs/ctl/deploy/policy.h"

/* A deploy that has lost contact keeps trying for this long. It is twice the session, so that the deploy can usually
 * complete the rollback that its hosts have begun. */
#define MACHINE_CONTACT_MS 60000u

/*   LOCKING -> SURVEYING -----> SETTLING -> CHANGING -> RELEASING <-> WATCHING -> COMMITTING -> ENDED
 *                  |               ^                        |            |            |
 *                  v               |                        '------------+------------'
 *              CLEARING ------> REBASING <------ ROLLING_BACK <----------' failure
 *                                  |
 *                                  '-> RETURNING -> UNPINNING -> ENDED     after a failure, or for --abort
 *
 * A lost session leads from any state through RESUMING, and a lost lock through INQUIRING to ENDED.
 */
enum machine_state {
    MACHINE_LOCKING, /* The driver is taking the lock. Nothing has changed. */
    /* The deploy has the lock. It does not know yet whether the pin is its own or that of an unfinished deploy. */
    MACHINE_SURVEYING,
    MACHINE_CLEARING, /* The path may have the change of an unfinished deploy, which the pin keeps from the hosts. */
    MACHINE_REBASING, /* The path is restored, and the pin still names the older state. */
    MACHINE_SETTLING, /* All hosts are pinned, and some may be at work on an earlier change. */
    MACHINE_CHANGING, /* All hosts are pinned, and the transaction may have been applied. */
    /* The path has the change. The pin does not show the stage, its bake or the roll call yet. */
    MACHINE_RELEASING,
    MACHINE_WATCHING, /* The pin admits the hosts of the stage, which has neither passed nor failed. */
    MACHINE_COMMITTING, /* The last stage has passed. Until the pin is gone, the end of the session still rolls back. */
    MACHINE_ROLLING_BACK, /* The deploy has failed, and the path still has its change. */
    MACHINE_RETURNING, /* The pin names the restored state and marks it as a rollback. Some hosts may lack it. */
    MACHINE_UNPINNING, /* The path has no untested change, so the pin may go. */
    MACHINE_RESUMING,  /* The session may have ended, so the lock must pass to the present one. */
    MACHINE_INQUIRING, /* The lock is lost, and the deploy changes nothing more. */
    MACHINE_ENDED,     /* `result` is final. A pin is left if `lock_zxid` is not 0. */
};

/* Each transaction has `lock_zxid` and `state_zxid` as its conditions, and the driver describes it in fleet.change. */
enum deploy_action {
    /* Wait for the leader, then read all hosts, and then whether the path has changed after state_zxid. */
    DO_POLL,
    DO_PIN,       /* send `op` */
    DO_CHANGE,    /* give the path the new version */
    DO_ROLL_BACK, /* give it the version of base_zxid */
    /* The same, but keep the changes of other writers. Fails with ERR_HISTORY_EXPIRED if that version is gone. */
    DO_CLEAR,
    DO_EXIT,
};

struct machine_action {
    enum deploy_action action;
    uint64_t pause_ms;   /* wait this long first */
    Wire__RolloutOp *op; /* without its address; valid until the next step */
};

/* The outcome of an action. A signal is ERR_CANCELED. */
struct machine_event {
    enum err err;
    uint64_t now_ms; /* never 0 */
    /* The entry of the operation or transaction, even if an error has followed. 0 if nothing had to be changed. */
    uint64_t zxid;
    /* The other fields belong to a DO_POLL that has succeeded. The table must last until the next such event. */
    const struct rollout_table *table;
    uint64_t synced_ms; /* when the leader answered */
    bool is_superseded;
    bool is_rolled_back; /* the change that supersedes the deploy is a rollback */
};

/* Messages for the user. The fields of the machine have the details. */
enum machine_news {
    NEWS_ERROR,         /* `err` */
    NEWS_HOSTS_MISSING, /* `result` */
    NEWS_BEGINS,        /* the change comes next */
    NEWS_STAGE_BEGINS,  /* also if a stage grows */
    NEWS_BAKE_BEGINS,
    NEWS_PROGRESS,
    NEWS_BAKE_RESTARTS,
    NEWS_STAGE_ENDED, /* `verdict` and `result` */
    NEWS_SUPERSEDED,
    NEWS_CLEARED,         /* `rollback_zxid` */
    NEWS_ROLLED_BACK,     /* `rollback_zxid` */
    NEWS_NOT_ROLLED_BACK, /* `err` */
    NEWS_RETURNED,        /* `rollback_result` */
    NEWS_LOCK_LOST,       /* `aborted_by` */
};

/* The driver sets the first four fields, zeroes the rest, and calls machine_init. */
struct machine {
    const struct deploy_policy *policy;
    uint32_t feature_level;
    void (*tell)(void *arg, enum machine_news news);
    void *arg;

    enum machine_state state;
    enum machine_state resumed; /* the state after RESUMING */
    enum deploy_result result;  /* so far */
    enum deploy_result rollback_result;
    enum deploy_result sent_result; /* of a commit that may have arrived; else DEPLOY_FAILED */
    enum err err;                   /* of the last event */
    ProtobufCBinaryData aborted_by; /* points into the table; may be empty */

    uint64_t lock_zxid; /* 0 while the deploy has no pin */
    uint64_t base_zxid; /* the last good version */
    /* The path is as the deploy has left it, unless it has changed after this entry. The driver moves it past changes
     * that do not matter, such as those of excluded names. */
    uint64_t state_zxid;
    uint64_t change_zxid; /* the deploy's transaction, or 0 */
    uint64_t rollback_zxid;
    uint64_t restored_zxid; /* the state that the last rollback has brought back, or 0 */
    bool is_untested; /* the path might have a version that only the pin keeps from the hosts */
    uint32_t clear_count;

    uint32_t stage; /* from 1; 0 before the first stage, and after a failure */
    bool is_baking;
    bool calls_roll;   /* the time of the bake is over, and each host must answer once more */
    uint64_t until_ms; /* the end of the bake or of the limit of the wait; 0: none */
    struct fleet fleet;
    struct fleet_verdict verdict; /* of the last poll */

    uint64_t now_ms;
    uint64_t contact_ms;     /* the last action that has reached the ensemble */
    uint32_t poll_count;     /* in this state */
    uint64_t fewest_awaited; /* in this state */
    uint64_t grace_ms;       /* since when the deploy has been waiting only out of patience, or 0 */
    Wire__RolloutOp op;
    Wire__Stage op_stage;
};

/* `path` must outlive the machine. */
void machine_init(struct machine *machine, ProtobufCBinaryData path);
void machine_done(struct machine *machine);

/* Returns the operation that takes the deploy lock, without its address. */
Wire__RolloutOp *machine_lock_op(struct machine *machine, ProtobufCBinaryData deployer);

struct machine_action machine_step(struct machine *machine, const struct machine_event *event);

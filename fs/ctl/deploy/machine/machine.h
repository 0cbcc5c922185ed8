/* SPDX-License-Identifier: Apache-2.0
 *
 * The decisions of a deploy. fs/ctl/deploy/deploy.h explains the pin, and shows a rollback. The machine does no I/O and reads no
 * clock: it returns an action, and the driver answers with an event. deploy.c drives it for `quorumctl deploy`, and
 * tests/fleet in virtual time. machine.c lists the invariants.
 *
 * The driver first takes the deploy lock, with the operation of machine_lock_op. It passes the success as the first
 * event, and calls machine_step until the action is DO_EXIT.
 */
#pragma once

#include "fs/ctl/deploy/machine/policy.h"
#include "fs/ctl/deploy/machine/rollback_steps.h"

/* A deploy that has lost contact keeps trying for this long. It is twice the session, so that the deploy can usually
 * complete the rollback that its hosts have begun. */
#define MACHINE_CONTACT_MS 60000u

/*   a deploy       LOCKING -> SURVEYING -> SETTLING -> CHANGING -> UPDATING_PIN <-> WATCHING -> COMMITTING -> ENDED
 *   its failure    UPDATING_PIN, WATCHING or COMMITTING -> ROLLING_BACK -> REBASING -> RETURNING -> UNPINNING -> ENDED
 *   after stage 1  the same, with NARROWING <-> STEPPING_BACK before ROLLING_BACK
 *   a dead one     SURVEYING -> CLEARING -> REBASING -> SETTLING, and on with the new deploy
 *   --abort        SURVEYING -> CLEARING -> REBASING -> RETURNING -> UNPINNING -> ENDED
 *
 * With batches, DRAINING takes the place of SETTLING, and these rows are added:
 *
 *   a stop         any failure but that of the first batch -> STOPPING -> ENDED
 *   after a stop   SURVEYING -> DRAINING -> CLEARING -> SETTLING, and on with the new deploy
 *   its --abort    SURVEYING -> DRAINING -> CLEARING -> UPDATING_PIN, and on as a deploy
 *   with a pause   these two, with SHOWING_PAUSE before DRAINING
 *
 * A failure before the change leads to UNPINNING. If an untested change cannot be taken out of the tree, the pin stays,
 * and ENDED follows at once. A lost session leads from any state through RESUMING, and a lost lock through
 * INQUIRING to ENDED. Each state has one action, which `actions` in machine.c lists.
 */
enum machine_state {
    /* The driver is taking the lock. Nothing has changed. */
    MACHINE_LOCKING,
    /* The deploy has the lock. It does not know yet whether the pin is new, or was left by an unfinished deploy. */
    MACHINE_SURVEYING,
    /* The first batch must wait for a pause, and the pin does not show that yet. A waiting deploy would give up too early. */
    MACHINE_SHOWING_PAUSE,
    /* The deploy has batches, and the pin admits nobody. Some hosts may still restart for an earlier change. */
    MACHINE_DRAINING,
    /* The path may have the change of an unfinished deploy, which the pin keeps from the hosts. That is an earlier
     * deploy, or this one if it has lost contact in CHANGING. */
    MACHINE_CLEARING,
    /* The path is restored, but the pin still names the older zxid, and may still admit the hosts of a failed stage.
     * It moves to the restored state, gets the mark of a rollback, and admits nobody. If the history has dropped the
     * version to restore, the pin stays at its zxid. */
    MACHINE_REBASING,
    /* The pin admits nobody. Some hosts may still be applying an earlier change, whose result must not count for
     * this one. */
    MACHINE_SETTLING,
    /* The pin admits nobody, and the transaction with the new version may have been applied. */
    MACHINE_CHANGING,
    /* The path has the change. The pin does not show the next step yet: a stage, a bake or a pause, or the roll call
     * that asks each host for a fresh report after those two. */
    MACHINE_UPDATING_PIN,
    /* The pin admits the hosts of the stage, which has neither passed nor failed. */
    MACHINE_WATCHING,
    /* The last stage has passed. Until the pin is gone, the end of the session still rolls the hosts back. */
    MACHINE_COMMITTING,
    /* The deploy has failed, and the path still has its change. The pin admits more hosts than `steps` keeps. */
    MACHINE_NARROWING,
    /* The pin admits only the hosts that `steps` keeps. They wait until the others are back on the pinned version. */
    MACHINE_STEPPING_BACK,
    /* The deploy has failed. The path still has its change, and the pin may still admit hosts. */
    MACHINE_ROLLING_BACK,
    /* The pin names the restored state, and marks it as a rollback. Some hosts may not have reported on it yet. */
    MACHINE_RETURNING,
    /* The deploy has batches, has failed, and leaves its change. The pin may still admit hosts. The driver adds the cause. */
    MACHINE_STOPPING,
    /* The pin keeps no untested change from any host, so it may go. */
    MACHINE_UNPINNING,
    /* The session may have ended, so the lock must pass to the present one. The state `resumed` follows. */
    MACHINE_RESUMING,
    /* The lock is lost, and the deploy changes nothing more. It only finds out who has ended it. */
    MACHINE_INQUIRING,
    /* `result` is final. A pin is left if `lock_zxid` is not 0. */
    MACHINE_ENDED,
};

/* The state that an earlier deploy with batches has left. */
enum machine_leftover {
    LEFTOVER_NONE,
    LEFTOVER_PIN,         /* no host is ahead of that pin, so the first batch can be rolled back */
    LEFTOVER_HOSTS_AHEAD, /* some may be, and a rollback would restart them together */
};

/* DO_CHANGE, DO_ROLL_BACK and DO_CLEAR are transactions. Each fails unless the deploy still has the lock of `lock_zxid`,
 * and the path is unchanged since `state_zxid`. The driver then describes the transaction in fleet.change. */
enum deploy_action {
    /* Wait for the leader, then read all hosts, and then whether the path has changed after state_zxid. */
    DO_POLL,
    DO_PIN,       /* send `op` */
    DO_CHANGE,    /* give the path the new version, and call fleet_add_lines */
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
    bool is_rolled_back;  /* the change that supersedes the deploy is a rollback */
    bool is_base_expired; /* in STEPPING_BACK: the hosts cannot read the pinned version any more */
};

/* Messages for the user. The fields of the machine have the details. */
enum machine_news {
    NEWS_ERROR,         /* `err` */
    NEWS_HOSTS_MISSING, /* `result` */
    NEWS_BEGINS,        /* the change comes next */
    NEWS_STAGE_BEGINS,  /* also if a stage grows, as by a batch */
    NEWS_BAKE_BEGINS,
    NEWS_PAUSE_BEGINS,
    NEWS_PAUSE_UNUSED, /* the deploy has no batches */
    NEWS_PROGRESS,
    NEWS_BAKE_RESTARTS,
    NEWS_STAGE_ENDED,  /* `verdict` and `result` */
    NEWS_STEP_BEGINS,  /* `steps` */
    NEWS_STEP_OVERDUE, /* `steps` */
    NEWS_SUPERSEDED,
    NEWS_CLEARED,         /* `rollback_zxid` */
    NEWS_ROLLED_BACK,     /* `rollback_zxid` */
    NEWS_NOT_ROLLED_BACK, /* `err` */
    NEWS_RETURNED,        /* `rollback_result` */
    NEWS_LOCK_LOST,       /* `aborted_by` */
};

/* The driver sets the first three fields, zeroes the rest, and calls machine_init. */
struct machine {
    const struct deploy_policy *policy;
    void (*tell)(void *arg, enum machine_news news);
    void *arg;

    enum machine_state state;
    enum machine_state resumed;         /* the state after RESUMING */
    enum deploy_result result;          /* so far */
    enum deploy_result rollback_result; /* how the hosts have taken the rollback */
    enum deploy_result sent_result;     /* of a commit that may have arrived; else DEPLOY_FAILED */
    enum err err;                       /* of the last event */
    ProtobufCBinaryData aborted_by;     /* points into the table; may be empty */

    uint64_t lock_zxid; /* the entry that has given the deploy its lock; 0 while it has none */
    uint64_t base_zxid; /* the last good version, which the pin names */
    /* The path is as the deploy has left it, unless it has changed after this entry. The driver moves it past changes
     * that do not matter, such as those of excluded names. */
    uint64_t state_zxid;
    uint64_t change_zxid;   /* the deploy's transaction, or 0 */
    uint64_t rollback_zxid; /* the transaction that has written the old content back, or 0 */
    uint64_t restored_zxid; /* the version that it has brought back, or 0; Stage.rollback_zxid */
    bool is_untested; /* the path might have a version that only the pin keeps from the hosts */
    uint32_t clear_count;
    enum machine_leftover leftover;
    bool
        is_cleared; /* the path has got the pinned version back, although the pin has not advanced */

    uint32_t stage; /* from 1; 0 before the first stage, and after a failure */
    bool is_baking;
    bool calls_roll;   /* the bake and the pause are over, and each host must answer once more */
    uint64_t until_ms; /* the end of the bake or of the limit of the wait; 0: none */
    uint64_t pause_until_ms;   /* the next batch begins no earlier; 0 until a pause has begun */
    size_t tried_before_pause; /* hosts that had tried the change when the pause began */
    bool follows_left_pin;     /* an earlier deploy had stopped or died, with or without batches */
    struct fleet fleet;
    struct fleet_verdict verdict;           /* of the last poll */
    const struct fleet_line *unproven_line; /* the cause of that verdict, or NULL */

    uint64_t began_ms;   /* the wait for the hosts of this stage */
    uint64_t slowest_ms; /* the longest such wait of any stage, also of the failed one */
    struct rollback_steps steps;
    bool is_hurried; /* a signal has cut these steps short */

    uint64_t now_ms;
    uint64_t contact_ms;     /* the last action that has reached the ensemble */
    uint32_t poll_count;     /* in this state */
    uint64_t fewest_awaited; /* in this state */
    uint64_t grace_ms;       /* since when the deploy has been waiting only out of patience, or 0 */
    Wire__RolloutOp op;
    Wire__Stage op_stage;
};

/* True if a poll surveys the hosts anew. */
static inline bool machine_is_before_change(const struct machine *machine)
{
    return machine->state == MACHINE_SURVEYING || machine->state == MACHINE_DRAINING ||
           machine->state == MACHINE_SETTLING;
}

/* True if a stage is in its bake or in a pause. */
static inline bool machine_is_resting(const struct machine *machine)
{
    return machine->stage != 0 && (machine->is_baking || machine->pause_until_ms != 0);
}

/* Returns the time that is left of the bake and the pause, or else of the limit of the wait. */
uint64_t machine_left_ms(const struct machine *machine);

/* `path` must outlive the machine. */
void machine_init(struct machine *machine, ProtobufCBinaryData path);
void machine_done(struct machine *machine);

/* Returns the operation that takes the deploy lock, without its address. */
Wire__RolloutOp *machine_lock_op(struct machine *machine, ProtobufCBinaryData deployer);

struct machine_action machine_step(struct machine *machine, const struct machine_event *event);

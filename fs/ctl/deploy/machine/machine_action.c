/* SPDX-License-Identifier: Apache-2.0
 *
 * See machine_action.h.
 */
#include "fs/ctl/deploy/machine/machine_action.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/plant.h"

#define POLL_MS        100u
#define PAGES_PER_POLL 4u /* a larger table is polled less often */
/* The first polls of a stage come sooner, if the table is so small that they cost the replica little. */
#define QUICK_POLL_MS     20u
#define QUICK_POLLS_MAX   25u
#define QUICK_REPORTS_MAX 100u

uint64_t machine_left_ms(const struct machine *machine)
{
    uint64_t until_ms = machine->until_ms;

    if (machine_is_resting(machine)) {
        until_ms = MAX(machine->is_baking ? until_ms : 0, machine->pause_until_ms);
    }
    return until_ms > machine->now_ms ? until_ms - machine->now_ms : 0;
}

static Wire__Stage *describe_stage(struct machine *machine)
{
    struct fleet_reach *reach = &machine->fleet.reach;
    Wire__Stage *stage = &machine->op_stage;

    *stage =
        *WIRE(Stage, stage, .number = machine->stage, .count = policy_stage_count(machine->policy));
    stage->batch = machine->fleet.batches.size;
    if (machine->stage != 0) {
        stage->batch_number = machine->fleet.batches.number;
        stage->rank = reach->rank;
        stage->extra_ranks = reach->extra_ranks;
        stage->n_extra_ranks = reach->extra_rank_count;
        stage->is_repair = machine_is_stage_live(machine) && machine->verdict.is_repair;
        stage->is_baking = machine_is_resting(machine);
        stage->left_ms = machine_left_ms(machine);
    } else if (machine->state == MACHINE_SHOWING_PAUSE) {
        stage->number = 1; /* The replicas show no stage 0. Without a rank, this admits nobody. */
        stage->is_baking = true;
        stage->left_ms = machine->policy->pause_ms;
    } else if (machine_is_stepping_back(machine)) {
        rollback_steps_describe(&machine->steps, stage);
        stage->number = machine->steps.stage;
        stage->rollback_zxid = machine->base_zxid;
    } else {
        stage->rollback_zxid = PLANT(ROLLBACK_UNMARKED, 0, machine->restored_zxid);
    }
    return stage;
}

static ProtobufCBinaryData patterns_of_stage(const struct machine *machine)
{
    if (machine_admits_all(machine)) {
        return wire_text("*");
    }
    uint32_t stage =
        machine_is_stepping_back(machine) ? machine->steps.whole_stage : machine->stage;
    bool has_canaries = stage != 0 && machine->fleet.canaries.len != 0;
    return has_canaries ? machine->fleet.canaries : wire_text(PIN_NOBODY);
}

Wire__RolloutOp *machine_pin_op(struct machine *machine)
{
    enum machine_state state = machine->state;
    Wire__RolloutOp *op = &machine->op;

    *op = *WIRE(RolloutOp, rollout_op, .lock_zxid = machine->lock_zxid);
    if (state != MACHINE_COMMITTING && state != MACHINE_UNPINNING) {
        op->only = patterns_of_stage(machine);
        /* Without a stage the pin stays as it is, but the replicas wake its hosts, and each of them reports. */
        op->stage = machine->calls_roll ? NULL : describe_stage(machine);
    }
    if (state == MACHINE_UPDATING_PIN || state == MACHINE_COMMITTING) {
        op->change_zxid = machine->state_zxid;
        op->same_session = machine_is_stage_live(machine);
    }
    if (state == MACHINE_UPDATING_PIN && machine_admits_all(machine) && !machine->is_baking) {
        op->advances = PLANT(LAST_STAGE_MOVES_PIN, true, !machine_is_stage_live(machine));
    } else if (state == MACHINE_REBASING) {
        op->advances = !machine->is_untested;
    } else if (state == MACHINE_NARROWING) {
        op->same_session = PLANT(NARROWING_REOPENS_PIN, false, true);
    }
    return op;
}

uint64_t machine_poll_pause_ms(const struct machine *machine)
{
    const struct rollout_table *table = machine->fleet.table;

    if (machine->poll_count == 0) {
        return 0;
    }
    bool is_quick = machine->poll_count <= QUICK_POLLS_MAX &&
                    table->report_count <= QUICK_REPORTS_MAX && table->pages.count <= 1;
    return is_quick ? QUICK_POLL_MS : POLL_MS * (1 + table->pages.count / PAGES_PER_POLL);
}

/* The numbers are those of the invariants. */
static void check_pin_op(const struct machine *machine, const Wire__RolloutOp *op)
{
    const struct fleet *fleet = &machine->fleet;

    CHECK_OP(op->lock_zxid, ==, machine->lock_zxid); /* 1 */
    if (machine->stage != 0 && machine->state != MACHINE_RESUMING) {
        CHECK_OP(op->change_zxid, ==, machine->state_zxid); /* 1 */
    }
    if (machine->is_untested && op->only.len == 0) {
        CHECK(machine_admits_all(machine) && machine->result <= DEPLOY_PARTIAL); /* 2 */
    }
    CHECK(!machine->is_untested || !op->advances); /* 2 */
    if (machine_is_stage_live(machine) || machine_is_stepping_back(machine)) {
        CHECK(op->same_session); /* 3 */
    }
    if (op->advances && !fleet->reach.is_all) {
        CHECK(fleet->batches.number <= 1 && machine->leftover != LEFTOVER_HOSTS_AHEAD); /* 6 */
    }
}

void machine_check(const struct machine *machine, const struct machine_action *action)
{
    if (PLANT_IS_ACTIVE || action->action == DO_POLL || action->action == DO_EXIT) {
        return;
    }
    /* 1: the fleet remembers the lock after the machine has lost it. */
    CHECK_OP(machine->lock_zxid, ==, machine->fleet.lock_zxid);
    if (action->op != NULL) {
        check_pin_op(machine, action->op);
    }
}

Wire__RolloutOp *machine_lock_op(struct machine *machine, ProtobufCBinaryData deployer)
{
    Wire__RolloutOp *op = machine_pin_op(machine);

    machine->op_stage.batch = policy_batch(machine->policy, &machine->fleet);
    op->deployer = deployer;
    op->aborts = PLANT(ABORT_WAITS, false, machine->policy->aborts);
    return op;
}

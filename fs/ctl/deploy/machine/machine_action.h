/* SPDX-License-Identifier: Apache-2.0
 *
 * Works out the action for each state of a deploy's machine. Private to that machine.
 */
#pragma once

#include "common/base/version.h"
#include "fs/ctl/deploy/machine/machine.h"

/* True from the last batch of the last stage on. */
static inline bool machine_admits_all(const struct machine *machine)
{
    return machine->stage != 0 && machine->fleet.reach.is_all;
}

/* True if the end of the session takes the change from hosts that the pin admits. */
static inline bool machine_is_stage_live(const struct machine *machine)
{
    return machine->stage != 0 && machine->is_untested;
}

static inline bool machine_is_stepping_back(const struct machine *machine)
{
    return machine->state == MACHINE_NARROWING || machine->state == MACHINE_STEPPING_BACK;
}

/* Sets machine->op to the operation of the present state, and returns it. */
Wire__RolloutOp *machine_pin_op(struct machine *machine);

/* Returns the pause before the next poll of the present state. */
uint64_t machine_poll_pause_ms(const struct machine *machine);

/* Asserts that the action of the present state keeps the invariants of machine.c. */
void machine_check(const struct machine *machine, const struct machine_action *action);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how long a deploy watches the hosts that it has reached, before it goes on. Private to the machine of a deploy.
 *
 * A "bake" follows a stage, and a "pause" lies between two batches. Both begin when the last host has answered, so they
 * overlap at the end of a stage. With --batch 1 --stages 2 --pause 20s --bake 5s:
 *
 *     web1 restarts | pause 20 s | roll call | web2 restarts | bake 5 s     | roll call | web3 restarts | bake | roll call
 *                                                            | pause 20 s   |
 *
 * The pin shows a pause as a bake. So a waiting deploy of any release allows for it.
 */
#pragma once

#include "fs/ctl/deploy/machine/machine.h"

enum bake_step {
    BAKE_WATCH,      /* poll again */
    BAKE_UPDATE_PIN, /* to show a bake or a pause, or to call the roll */
    BAKE_GROW,       /* the stage admits more hosts */
    BAKE_END_STAGE,  /* machine->verdict is final */
};

/* Takes the verdict of a poll that the leader has answered at `synced_ms`. Tells the user when a bake or a pause begins. */
enum bake_step bake_step(struct machine *machine, uint64_t synced_ms);

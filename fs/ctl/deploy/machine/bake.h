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
 *
 * A "roll call" ends both: each reached host probes its service once more, and reports after its splay. Both begin again
 * after 3 s without a majority, because no report of a failure could arrive, and a pause also after a reached host has taken
 * the change late. If no host of a changed path has been healthy for the whole bake, the stage waits for at most a second
 * bake plus 30 s.
 *
 * At the pin of a stopped or dead deploy, the first batch gets a pause too, from the end of the last restart. A deploy that
 * changes nothing pauses only after it has reached a host that was not healthy. Without batches, --pause only gives a
 * warning, so that it never refuses a rollback.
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

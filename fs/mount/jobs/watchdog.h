/* SPDX-License-Identifier: Apache-2.0
 *
 * Makes the kernel kill process groups at a deadline, even if all processes of the mount are frozen then. The mount itself
 * survives. Runs in the supervisor.
 *
 *     timer --SIGKILL--> child --closes--> write end | pipe | read end --SIGKILL--> group 4711
 *                                                           | read end --SIGKILL--> group 4800
 *
 * The child lives until a deadline passes, so a mount without locks has none. All times are CLOCK_BOOTTIME.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "common/base/array.h"

/* Starts zeroed. */
struct watchdog {
    uint64_t generation; /* counts the children */
    bool has_child;      /* the following fields are valid; the child may have ended */
    int control;         /* a socket that carries deadlines; the child exits when it is closed */
    int source;          /* a read end of the pipe */
    uint64_t at_ms;      /* the last deadline that was sent */
    ARRAY(int) spares;   /* read ends that belong to no group */
};

/* The read end of one group. Starts zeroed. */
struct watchdog_tie {
    uint64_t generation; /* 0 if the group is not tied */
    int fd;
};

/* Sets the deadline of a watchdog that no living group depends on. Groups that are still tied may get SIGKILL. Returns
 * false if the system has no process, timer or descriptor left. */
bool watchdog_start(struct watchdog *watchdog, uint64_t at_ms);

/* Changes the deadline. This never blocks. */
void watchdog_move(struct watchdog *watchdog, uint64_t at_ms);

/* True if the tied groups have got SIGKILL. */
bool watchdog_has_fired(const struct watchdog *watchdog);

/* Ties the process or group that `target` names now, as for kill(2), unless `tie` is in use. Returns false if there is no child or no descriptor. */
bool watchdog_tie(struct watchdog *watchdog, struct watchdog_tie *tie, pid_t target);
void watchdog_untie(struct watchdog *watchdog, struct watchdog_tie *tie);

/* Ends the child. Groups that are still tied get SIGKILL. */
void watchdog_stop(struct watchdog *watchdog);

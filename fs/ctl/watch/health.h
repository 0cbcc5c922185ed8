/* SPDX-License-Identifier: Apache-2.0
 *
 * The health of the host's service: the state of its unit, and the command of --health.
 */
#pragma once

#include "fs/ctl/watch/unit.h"
#include "fs/ctl/watch/watch.h"

#define HEALTH_PROOF_MS \
    10000u /* without --retry, a service has this long to be well after a change */

/* The struct must not move. */
struct health {
    struct watching *watching;
    const struct watch_options *options;
    struct shell shell;
    struct unit unit;
    Wire__ServiceHealth verdict;
    unsigned failures;    /* in a row */
    int status;           /* of the last probe */
    struct buffer output; /* why the last probe has failed */
    bool is_crashing;     /* it has failed because of the unit */
};

void health_init(struct health *health, struct watching *watching,
                 const struct watch_options *options);

/* Probes once. A second failure in a row makes the verdict "unhealthy"; with `is_urgent`, that probe follows at once. */
void health_probe(struct health *health, bool is_urgent);

/* Call this after a reload. Probes until the service is well or stopped, and then returns 0. Returns the exit status of
 * the last probe after limit_ms or a signal, or as soon as the unit has died. */
int health_prove(struct health *health, uint64_t limit_ms);

void health_done(struct health *health);

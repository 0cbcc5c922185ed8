/* SPDX-License-Identifier: Apache-2.0
 *
 * For run --health: makes the nodes exist while the service is healthy, and says why they do not.
 */
#pragma once

#include "fs/ctl/run/register.h"

/* The command sets the first four fields, and zeroes the rest. */
struct listing {
    struct keeper *keeper;
    struct registration *nodes;
    size_t count;
    const char *flaw; /* why a registration is of no use, or NULL */

    bool is_due;      /* a probe has ended since the last round began */
    bool had_leader;  /* when the last round began */
    bool is_creating; /* a create is in flight */

    /* What the log has said, so that it has each cause once. */
    char said_failure[PROBER_FAILURE_BYTES]; /* empty while the service is healthy */
    enum err said_outage;
    struct listing_said {
        bool is_registered;
        enum err err;
    } said[CTL_LIST_MAX];
};

/* For prober.judged. `arg` is the listing. */
void listing_judged(void *arg);

/* Creates or removes the nodes, if a probe or the connection gives a reason to look. Call after each event. */
void listing_update(struct listing *listing);

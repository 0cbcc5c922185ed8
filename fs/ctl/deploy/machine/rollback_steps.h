/* SPDX-License-Identifier: Apache-2.0
 *
 * Sends the hosts of a failed deploy back through its stages (docs/reference/deploys.md, "The steps of a rollback"). No
 * function here does I/O or reads a clock.
 *
 * A rollback may restart each service, so it must not take more healthy hosts at once than a stage did. Writing the old
 * version back would reach all admitted hosts together. So the tree keeps the change, and the pin admits fewer hosts with
 * each step. The others read the pinned version. Here web4 has failed in stage 3:
 *
 *     the step   `stage`   the pin admits      rolling back
 *     first      3         web1, web2, web3    web4, which is not healthy
 *     second     2         web1, web2          web3, the rest of stage 3
 *     third      1         web1                web2
 *     last       0                             web1, when the deploy restores the tree
 *
 * A pin knows a host only by its rank, so all agents with one name go back together.
 *
 * A step ends when each of its online hosts has sent a fresh result for the previous version, healthy or not. A host that
 * fails later joins the step that is under way. A step waits for a silent host 30 s longer than the slowest stage took, but
 * no longer than -w, and that time starts again with each answer. Only the last step may wait for that host again. A
 * rollback without steps waits for -w, or else for that same time. Signals within a second count as one, because timeout(1)
 * and a terminal that hangs up each send two.
 *
 * A pin can name 2,048 healthy hosts. While there are more, an unhealthy host goes back with its stage. An excluded file
 * that was renewed during the deploy goes back with its host, and returns in the last step.
 */
#pragma once

#include "fs/ctl/deploy/machine/fleet.h"

NAMED_ARRAY(ranks, uint64_t); /* in ascending order */

/* The caller sets the first field and zeroes the rest. */
struct rollback_steps {
    size_t ranks_max; /* that a pin can list */
    /* The caller notes the hosts of each stage: that of the canaries, one for each share, and the last one. */
    struct fleet_reach reaches[1 + SHARES_MAX + 1];

    uint32_t failed_stage;
    uint32_t stage; /* the hosts of later stages go back; the caller lowers it */
    /* If not 0, too many hosts are healthy for a list. The pin then admits all hosts up to this stage. */
    uint32_t whole_stage;
    struct ranks kept;    /* otherwise it admits these */
    struct ranks overdue; /* no step waits for these any more */
    uint64_t base_zxid;   /* the version to which the hosts return */
    uint64_t first_zxid;  /* the entry of the first step; the caller sets it */
};

/* The functions take the fleet's last look. */
void rollback_steps_begin(struct rollback_steps *steps, const struct fleet *fleet,
                          uint32_t failed_stage, uint64_t base_zxid);

/* Keeps only those hosts up to steps->stage that are healthy on the change. Never keeps a host again. Skips a stage
 * that has no such host. Returns true if the pin must change. */
bool rollback_steps_narrow(struct rollback_steps *steps, const struct fleet *fleet);

bool rollback_steps_keep_any(const struct rollback_steps *steps);

/* Sets the ranks of `out`, which then points into `steps`. */
void rollback_steps_describe(struct rollback_steps *steps, Wire__Stage *out);

struct rollback_counts {
    uint64_t kept;      /* hosts that wait for their step */
    uint64_t returning; /* hosts for which this step waits */
    uint64_t applying;  /* a part of `returning`: they may have to finish the change first */
};

struct rollback_counts rollback_steps_count(const struct rollback_steps *steps,
                                            const struct fleet *fleet);

/* Makes the returning hosts overdue. */
void rollback_steps_give_up(struct rollback_steps *steps, const struct fleet *fleet);

void rollback_steps_done(struct rollback_steps *steps);

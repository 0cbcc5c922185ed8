/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how long a start looks for the ensemble, and logs that it waits.
 */
#pragma once

#include "fs/mount/base/mount.h"

/* A start that has not reached the ensemble within this time fails, unless it is meant to go on. */
#define START_DEADLINE_MS 10000u

struct start_wait {
    uint64_t begun_ms; /* on the loop's clock */
    bool is_delayed;   /* the start has taken longer than START_DEADLINE_MS */
};

enum start_verdict {
    START_IS_DELAYED, /* only the first verdict can be this */
    START_GOES_ON,
    START_FAILS,
};

/* Call at the deadline, and again after *out_next_ms unless that is 0. Appends the reason of a delay or a failure to `why`. */
enum start_verdict start_wait_judge(struct start_wait *wait, struct mount *mount,
                                    struct buffer *why, uint64_t *out_next_ms);

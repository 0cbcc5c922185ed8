/* SPDX-License-Identifier: Apache-2.0
 *
 * The state machine that hold.h describes.
 */
#include "fs/ctl/hold.h"

#include "common/check.h"

/* Fractions of the timeout, counted from the end of the lease; the session lives for 4/16 more. */
static uint64_t sixteenths(const struct hold *hold, uint64_t count)
{
    return (uint64_t)hold->timeout_ms * count / 16;
}

static void move(struct hold *hold, enum hold_state to)
{
    CHECK(to >= hold->state);
    hold->state = to;
}

void hold_begin(struct hold *hold, uint32_t timeout_ms, const struct hold_seen *seen)
{
    bool is_firm = !seen->lost && seen->now_ms < seen->lease_until_ms;

    *hold = (struct hold){.state = is_firm ? HOLD_FIRM : HOLD_GONE,
                          .lease_until_ms = seen->lease_until_ms,
                          .timeout_ms = timeout_ms};
}

enum hold_state hold_look(struct hold *hold, const struct hold_seen *seen)
{
    if (seen->lost) {
        move(hold, HOLD_GONE);
    }
    if (hold->state == HOLD_FIRM && seen->lease_until_ms > hold->lease_until_ms) {
        /* The lease may have lapsed and been renewed between two checks. That is safe: the session never ended. */
        hold->lease_until_ms = seen->lease_until_ms;
    }
    if (hold->state == HOLD_FIRM && seen->now_ms >= hold->lease_until_ms) {
        move(hold, HOLD_ENDING);
    }
    if (hold->state == HOLD_ENDING && seen->now_ms >= hold->lease_until_ms + sixteenths(hold, 2)) {
        move(hold, HOLD_GONE);
    }
    return hold->state;
}

uint64_t hold_front_kills_ms(const struct hold *hold)
{
    return hold->lease_until_ms + sixteenths(hold, 3);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how long a program that depends on a session's lock may run. Pure: the caller passes the time.
 *
 *     HOLD_FIRM ----> HOLD_ENDING ----> HOLD_GONE
 *         |                                 ^
 *         +---------------------------------+
 *
 * FIRM: the lease is valid, so no other session has the lock. ENDING: the lease has ended; the program is
 * asked to end. GONE: the program must not run for another moment: either the ensemble has ended the
 * session, or it soon may. The state never goes back, even if the lease is renewed.
 *
 * After the end of the lease, in fractions of the session's timeout:
 *
 *     at once  the keeper asks the program to end (SIGTERM)
 *     2/16     the keeper kills it, with all that it has started
 *     3/16     the front kills the keeper, which must be frozen (front.h)
 *     4/16     the ensemble may end the session, and others get the lock (client.h)
 */
#ifndef QUORUMFS_CTL_HOLD_H
#define QUORUMFS_CTL_HOLD_H

#include <stdbool.h>
#include <stdint.h>

enum hold_state {
    HOLD_FIRM,
    HOLD_ENDING,
    HOLD_GONE
};

struct hold {
    enum hold_state state;
    uint64_t lease_until_ms; /* CLOCK_BOOTTIME */
    uint32_t timeout_ms;     /* of the session */
};

/* The current state of the session. */
struct hold_seen {
    bool lost; /* the session that held the lock at the start has ended */
    uint64_t lease_until_ms;
    uint64_t now_ms;
};

/* Starts in FIRM if the lease is valid, else in GONE. */
void hold_begin(struct hold *hold, uint32_t timeout_ms, const struct hold_seen *seen);

/* Updates the state from `seen` and returns it. */
enum hold_state hold_look(struct hold *hold, const struct hold_seen *seen);

/* The time at which the front kills the keeper, unless it gets a later time first. */
uint64_t hold_front_kills_ms(const struct hold *hold);

#endif

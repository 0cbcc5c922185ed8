/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides how long a program that depends on a session's lock may run. Pure: the caller passes the time.
 *
 *     LEASE_VALID ----> LEASE_ENDED ----> LEASE_LOST
 *         |                                  ^
 *         +----------------------------------+
 *
 * VALID: the lease is valid, so no other session has the lock. ENDED: the lease has ended; the program is
 * asked to end. LOST: the program must be killed at once, because either the ensemble has ended the
 * session, or it soon may. The state never goes back, even if the lease is renewed.
 *
 * After the end of the lease, in fractions of the session's timeout:
 *
 *     at once  the keeper asks the program to end (SIGTERM)
 *     2/16     the keeper kills it, with all that it has started
 *     3/16     the launcher kills the keeper, which must be frozen (launcher.h)
 *     4/16     the ensemble may end the session, and others get the lock (client.h)
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum lease_guard_state {
    LEASE_VALID,
    LEASE_ENDED,
    LEASE_LOST
};

struct lease_guard {
    enum lease_guard_state state;
    uint64_t lease_until_ms; /* CLOCK_BOOTTIME */
    uint32_t timeout_ms;     /* session timeout */
};

/* The current state of the session. */
struct lease_guard_input {
    bool lost; /* the session that held the lock at the start has ended */
    uint64_t lease_until_ms;
    uint64_t now_ms;
};

/* Starts in VALID if the lease is valid, else in LOST. */
void lease_guard_begin(struct lease_guard *guard, uint32_t timeout_ms,
                       const struct lease_guard_input *input);

/* Updates the state from `input` and returns it. */
enum lease_guard_state lease_guard_update(struct lease_guard *guard,
                                          const struct lease_guard_input *input);

/* The time at which the launcher kills the keeper, unless it gets a later time first. */
uint64_t lease_guard_launcher_kills_ms(const struct lease_guard *guard);

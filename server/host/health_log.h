/* SPDX-License-Identifier: Apache-2.0
 *
 * Reports changes in the health of the ensemble to the log and to systemd. Event loop thread only.
 */
#pragma once

#include <stdint.h>

struct replica;

/* All zeros means that the ensemble is healthy. */
struct health_log {
    uint64_t seen;   /* fingerprint of the health at the last call */
    uint64_t logged; /* fingerprint of the health last logged */
};

/* Call once a second. A state is reported only if two consecutive calls find it. This delay hides the short outage
 * during an election. */
void health_log_update(struct health_log *health_log, const struct replica *replica);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Counts the requests of a burst. See burst.h.
 */
#include "fs/mount/kernel/burst.h"

#define WAKE_NS 60000u /* a mount that sleeps reads a request this much later */

bool burst_note_request(struct burst *burst, uint64_t now_ns)
{
    if (now_ns - burst->replied_ns >= BURST_POLL_NS + WAKE_NS) {
        burst_end(burst);
        return false;
    }
    if (burst->requests == BURST_REQUESTS) {
        return false;
    }
    burst->requests++;
    return burst->requests == BURST_REQUESTS;
}

void burst_note_reply(struct burst *burst, uint64_t now_ns)
{
    burst->replied_ns = now_ns;
}

void burst_end(struct burst *burst)
{
    burst->requests = 0;
}

bool burst_polls(struct burst *burst, uint64_t now_ns)
{
    if (burst->requests == BURST_REQUESTS && now_ns - burst->replied_ns >= BURST_POLL_NS) {
        burst_end(burst);
    }
    return burst->requests == BURST_REQUESTS;
}

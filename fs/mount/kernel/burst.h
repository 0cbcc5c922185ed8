/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides when the mount polls for the next request. A program such as `ls -l` sends it sooner than the mount can sleep
 * and wake. But a poll in vain wastes CPU time, so the mount polls only within a "burst": a long run of requests that each
 * follow the previous reply at once. Times are CLOCK_MONOTONIC.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define BURST_REQUESTS 32u    /* more than one save or one event needs */
#define BURST_POLL_NS  60000u /* a longer poll costs more than a sleep */

/* Starts zeroed. */
struct burst {
    unsigned requests; /* at most BURST_REQUESTS */
    uint64_t replied_ns;
};

/* Call when a request has been read. Returns true if a burst begins with it. */
bool burst_note_request(struct burst *burst, uint64_t now_ns);

/* Call when that request has its reply, or else call burst_end. */
void burst_note_reply(struct burst *burst, uint64_t now_ns);

void burst_end(struct burst *burst);

/* Call when there was no request to read. Returns true if the caller should read again. A poll in vain ends the burst. */
bool burst_polls(struct burst *burst, uint64_t now_ns);

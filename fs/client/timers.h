/* SPDX-License-Identifier: Apache-2.0
 *
 * The timeouts and intervals of a client. client.c has their values; tests shorten them.
 */
#pragma once

#include <stdint.h>

struct client_timers {
    uint32_t connect_ms;     /* time limit from connecting until the Welcome */
    uint32_t open_ms;        /* time limit from OpenSession until Opened, if a leader is known */
    uint32_t good_ms;        /* a connection that lasts this long resets `failures` */
    uint32_t ping_ms;        /* interval between pings; at most a sixth of the session timeout */
    uint32_t ping_busy_ms;   /* ping interval during calls, to notice a frozen replica sooner */
    uint32_t pong_limit_ms;  /* how long the replica may be silent after a ping */
    uint32_t backoff_min_ms; /* pause between attempts, once every server was tried */
    uint32_t backoff_max_ms;
    uint32_t refused_min_ms; /* replaces backoff_min_ms while all servers refuse us */
    uint32_t refused_max_ms;
    uint32_t probe_after_ms; /* time without a leader before other servers are probed */
    uint32_t probe_ms;       /* interval between probes */
    uint32_t scout_ms;       /* mean pause before a look for a better replica */
    uint32_t alone_ms;       /* how long a new mount looks for a leader before it does without */
    uint32_t cancel_ms;      /* time to wait for the outcome of a cancel */
    uint32_t close_ms;       /* time to wait for the close of the session */
};

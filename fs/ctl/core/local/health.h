/* SPDX-License-Identifier: Apache-2.0
 *
 * Turns the probes of a service into a verdict, and decides when a series of probes ends. No function does I/O.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define HEALTH_INTERVAL_MS_DEFAULT 5000u
#define HEALTH_INTERVAL_MS_MIN     100u

/* The result of one look at the unit, followed by one run of the health check. */
enum probe {
    PROBE_HEALTHY,
    PROBE_STOPPED,   /* an operator has stopped the unit */
    PROBE_UNDECIDED, /* the unit is starting or stopping, or the host is shutting down */
    PROBE_FAILED,    /* the health check has failed */
    PROBE_DEAD,      /* the unit has failed, or has crashed since the last probe */
    PROBE_EXITED,    /* its process has ended with status 0, but systemd has not stopped it */
};

/* The health of the service, as the agent reports it. PROBE_UNDECIDED leaves it as it is. */
enum verdict {
    /* The service has passed a probe, and has failed at most one health check since. Also before the first probe. */
    VERDICT_HEALTHY,
    /* An operator has stopped the unit. That is no failure. */
    VERDICT_STOPPED,
    /* The health check has failed twice in a row, or throughout the time after a reload. The unit, if any, runs. */
    VERDICT_FAILING,
    /* The unit has failed, crashed or exited. */
    VERDICT_DEAD,
};

enum series {
    SERIES_ROUTINE, /* one probe; the second failure in a row counts */
    SERIES_URGENT,  /* the same, but that second probe follows immediately */
    SERIES_PATIENT, /* after a reload: probes until the service is healthy or dead */
};

/* Starts zeroed. The caller sets the first two fields before each series. */
struct health {
    enum series series;
    uint64_t until_ms; /* no probe is repeated after this time */
    enum verdict verdict;
    unsigned failures; /* in a row */
};

/* Returns how long one health check may run. `timeout_ms` is --command-timeout, or 0. */
uint64_t health_limit_ms(uint64_t interval_ms, uint64_t timeout_ms);

/* Takes the result of a probe. Returns true if the series needs another one. */
bool health_take(struct health *health, enum probe probe, uint64_t now_ms);

static inline bool verdict_is_unhealthy(enum verdict verdict)
{
    return verdict == VERDICT_FAILING || verdict == VERDICT_DEAD;
}

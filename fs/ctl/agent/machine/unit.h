/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a systemd unit by the output of `systemctl show`, of version 219 or later. No function does I/O.
 *
 * A unit that announces its end with STOPPING=1 and then ends cleanly counts as stopped. With Type=notify, it counts as
 * failed if it crashes while it stops, or exits with a status other than 0 or 143. A forking unit that is still active
 * without its daemon is unhealthy, unless `health` passes.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"

#define UNIT_NAME_BYTES 256u /* systemd's limit, with the final 0 */
#define UNIT_PROPERTIES                                                                          \
    "Id,Type,LoadState,ActiveState,SubState,Result,Job,CanReload,NRestarts,RemainAfterExit,"     \
    "InactiveExitTimestampMonotonic,ActiveEnterTimestampMonotonic,ActiveExitTimestampMonotonic," \
    "ExecMainExitTimestampMonotonic,ExecMainStatus,TriggeredBy,PropagatesReloadTo"

/* Of several instances, the one with the highest state decides. */
enum unit_state {
    UNIT_STOPPED,
    UNIT_LISTENING, /* its socket starts it for the next client */
    UNIT_RUNNING,
    UNIT_EXITED,   /* its process has ended with status 0, but systemd has not stopped it */
    UNIT_FAILED,   /* also while systemd waits to restart it */
    UNIT_CHANGING, /* it is starting, reloading or stopping, or waits for that */
    UNIT_UNKNOWN,  /* there is no such unit, or systemctl has failed */
};

/* The caller sets the name and zeroes the rest. */
struct unit {
    char name[UNIT_NAME_BYTES];
    /* Set by the caller from a reload until the unit is seen running. Any end in that time counts as a failure: systemd
     * forgets the times of a unit that is not enabled, and takes a service that announces its end for a stopped one. */
    bool must_run;
    /* Set by a look that finds a counted crash. The caller clears it after a restart or a passed probe. */
    bool is_recovering;
    /* Set by a look that finds a forking unit with a process. The caller clears it if the health check passes without one. */
    bool had_daemon;

    /* The results of the last look. */
    enum unit_state state;
    bool has_crashed; /* systemd has restarted the unit since the look before */
    bool is_inactive; /* it does not run, and has not failed by itself */
    bool
        is_empty; /* it is active without a process, as the unit of an init script stays after a crash */
    uint64_t active_us;       /* when it last became active, on the monotonic clock; 0 if unknown */
    char id[UNIT_NAME_BYTES]; /* its full name */
    char socket[UNIT_NAME_BYTES]; /* the unit that starts it on demand, or empty */
    bool can_reload;
    bool counts_restarts; /* if not, as before systemd 235, any restart looks like a crash */
    uint64_t restarts;    /* their number, or else the time of the last start */
    bool has_looked;
    char text[REPORT_OUTPUT_BYTES_MAX]; /* the state in words */
};

/* Takes the output of `systemctl show` as the result of a look. */
void unit_parse(struct unit *unit, const char *output);

/* True if the unit is still active, but its daemon is gone. */
static inline bool unit_has_lost_daemon(const struct unit *unit)
{
    return unit->state == UNIT_RUNNING && unit->is_empty && unit->had_daemon;
}

/* Completes the look at an inactive unit with the output for its socket. */
void unit_parse_socket(struct unit *unit, const char *output);

/* A unit such as postfix.service runs nothing, and only passes reloads on to instances such as postfix@-.service. Sets
 * `out` to the name of the instance with this index. Returns false if there is none. */
bool unit_find_instance(const char *output, size_t index, char out[static UNIT_NAME_BYTES]);

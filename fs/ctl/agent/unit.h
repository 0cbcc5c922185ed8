/* SPDX-License-Identifier: Apache-2.0
 *
 * Judges a systemd unit by the output of `systemctl show`, of version 219 or later. No function does I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/limits.h"

#define UNIT_NAME_BYTES 256u /* systemd's limit, with the final 0 */
#define UNIT_PROPERTIES                                                                     \
    "Id,Type,LoadState,ActiveState,SubState,Result,ExecMainStatus,Job,CanReload,NRestarts," \
    "ActiveEnterTimestampMonotonic,TriggeredBy,PropagatesReloadTo"

/* Of several instances, the one with the highest state decides. */
enum unit_state {
    UNIT_STOPPED,
    UNIT_LISTENING, /* its socket starts it for the next client */
    UNIT_RUNNING,
    UNIT_FAILED,   /* also while systemd waits to restart it */
    UNIT_CHANGING, /* it is starting, reloading or stopping, or waits for that */
    UNIT_UNKNOWN,  /* there is no such unit, or systemctl has failed */
};

/* The caller sets the name and zeroes the rest. */
struct unit {
    char name[UNIT_NAME_BYTES];
    /* Set by the caller while an inactive unit has died, and was not stopped. systemd shows no difference if a service
     * exits with 0. */
    bool must_run;
    /* Set by a look that finds a counted crash. The caller clears it after a restart or a passed probe. */
    bool is_recovering;

    /* The results of the last look. */
    enum unit_state state;
    bool has_crashed;             /* systemd has restarted the unit since the look before */
    bool is_inactive;             /* it does not run, and has not failed */
    char socket[UNIT_NAME_BYTES]; /* the unit that starts it on demand, or empty */
    bool can_reload;
    bool counts_restarts; /* if not, as before systemd 235, any restart looks like a crash */
    uint64_t restarts;    /* their number, or else the time of the last start */
    bool has_looked;
    char text[REPORT_OUTPUT_BYTES_MAX]; /* the state in words */
};

/* Takes the output of `systemctl show` as the result of a look. */
void unit_parse(struct unit *unit, const char *output);

/* Completes the look at an inactive unit with the output for its socket. */
void unit_parse_socket(struct unit *unit, const char *output);

/* A unit such as postfix.service runs nothing, and only passes reloads on to instances such as postfix@-.service. Sets
 * `out` to the name of the instance with this index. Returns false if there is none. */
bool unit_find_instance(const char *output, size_t index, char out[static UNIT_NAME_BYTES]);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The systemd unit of --service: its state, and the commands that reload and start it.
 */
#pragma once

#include "fs/ctl/watch/reload_shell.h"

/* The commands find the unit's name in this variable, which spares us the quoting. */
#define UNIT_VARIABLE "QUORUMFS_SERVICE"

enum unit_state {
    UNIT_RUNNING,  /* also if the watch has no service */
    UNIT_CHANGING, /* it is starting, reloading or stopping, or waits for that */
    UNIT_STOPPED,
    UNIT_FAILED,  /* also while systemd waits to restart it */
    UNIT_UNKNOWN, /* there is no such unit, or systemctl has failed */
};

/* The caller sets the first two fields and zeroes the rest. */
struct unit {
    const char *name;    /* NULL: none */
    struct shell *shell; /* a quiet one */
    /* Set by the caller while an inactive unit has died, and was not stopped. systemd shows no difference if a service
     * exits with 0. */
    bool must_run;

    /* The results of the last look. */
    enum unit_state state;
    bool has_crashed; /* systemd has restarted the unit since the look before */
    bool can_reload;
    bool counts_restarts; /* if not, as before systemd 235, any restart looks like a crash */
    uint64_t restarts;    /* their number, or else the time of the last start */
    bool has_looked;
    char text[REPORT_OUTPUT_BYTES_MAX]; /* the state in words */
};

/* Asks systemd, and returns unit->state. */
enum unit_state unit_look(struct unit *unit);

/* Takes the output of `systemctl show` as the result of a look. */
void unit_parse(struct unit *unit, const char *output);

/* Returns the shell command that makes the unit use its new files. */
const char *unit_command(const struct unit *unit, bool must_start);

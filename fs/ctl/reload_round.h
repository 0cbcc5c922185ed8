/* SPDX-License-Identifier: Apache-2.0
 *
 * One round of watch --exec: reads the state that this host may take, runs the commands and reports the result.
 */
#pragma once

#include "fs/ctl/reload_report.h"
#include "fs/ctl/reload_shell.h"
#include "fs/ctl/reload_state.h"
#include "fs/ctl/watch.h"

enum round {
    ROUND_RAN,     /* rounds.status is the exit status of the command */
    ROUND_SKIPPED, /* the check refused the state, or there is no state to take */
    ROUND_FAILED,  /* reported on stderr; try again */
};

/* The state that lasts from round to round. */
struct rounds {
    struct watching *watching;
    const struct reload_options *options;
    struct shell shell;
    struct reporter reporter;
    bool has_level;       /* all replicas support histories */
    bool has_history;     /* the path had a history at the last query */
    uint64_t asked_zxid;  /* the ensemble's zxid at the last query */
    uint64_t pinned_zxid; /* the state to which this host is pinned; 0: not pinned */
    bool is_waiting; /* the ensemble has no report of this host that covers the newest change */

    struct report report; /* result of the last round */
    int status;           /* exit status of the last --exec command */
    /* state.version of the last state, if it must not be tried again; else 0 */
    uint64_t refused_version;
    uint64_t running_content; /* state.content of the state that the host runs; 0: unknown */
    struct state running;     /* with --back: the last state that worked */
    bool is_directory;        /* the last state may have children */
    enum err idle_reported;   /* why there was no state to apply, as last printed */
    enum err copy_reported;   /* why there was no copy, as last printed */
};

/* The struct must not move. */
void rounds_init(struct rounds *rounds, struct watching *watching,
                 const struct reload_options *options);
void rounds_done(struct rounds *rounds);

/* Runs one round. */
enum round round_run(struct rounds *rounds);

/* True if a report may become due although the watch delivers no change. This happens when the path gets a history, or
 * when a directory watched without -r changes below its children. */
bool rounds_need_polls(const struct rounds *rounds);

/* Sends such a report if it is due. Call it only while no change is pending. */
void rounds_poll(struct rounds *rounds);

/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of `quorumctl deploy` share.
 */
#pragma once

#include "common/omap.h"
#include "fs/ctl/rollout/rollout.h"

#define DEPLOY_PROGRAM "quorumctl deploy" /* program name that the history records */

/* The hosts that a deploy waits for. */
enum deploy_phase {
    PHASE_CANARIES,
    PHASE_ALL,
    PHASE_BACK, /* all hosts, after an undo */
};

enum deploy_result {
    DEPLOY_DONE,
    DEPLOY_REFUSED,
    DEPLOY_INCOMPLETE,
    DEPLOY_SUPERSEDED, /* somebody else has changed the path, or has taken the turn */
    DEPLOY_INTERRUPTED,
    DEPLOY_FAILED, /* an error was printed */
};

struct deploy {
    struct ctl *ctl;
    const char *argument;   /* PATH as the user gave it */
    struct buffer canaries; /* patterns as in a RolloutOp; empty: none */
    uint64_t wait_ms;       /* the limit of each wait */
    bool has_limit;         /* the user has chosen wait_ms */
    bool has_hosts;         /* a running host watches the path */
    json_t *json;           /* with --json: the result so far; else NULL */
    uint64_t turn;          /* 0 until the deploy has its turn */
    uint64_t session;       /* the session that last took or renewed the turn */
    uint64_t epoch;         /* its epoch at that time */
    uint64_t base_zxid;     /* the state from before */
    uint64_t
        state_zxid; /* the path is as the deploy has left it, unless it has changed after this entry */
    uint64_t change_zxid; /* the deploy's transaction, or 0 if there is none */
    bool is_untested;     /* the path might have a state that only the pin keeps from the hosts */
    struct rollout_table table; /* the last poll */
    struct last_change last;    /* the newest change of the path at that poll */
};

/* ---- deploy_hosts.c ---- */

/* The patterns of the hosts that get a change at once. */
ProtobufCBinaryData deploy_first_hosts(const struct deploy *deploy);

/* Reads deploy->table, and checks that the path has a history and hosts, and that each canary matches a host. Sets
 * deploy->has_hosts. `expects_none` allows a path without hosts. On failure, prints an error and returns false. */
bool deploy_check_hosts(struct deploy *deploy, bool expects_none);

/* True if the host matches a pattern of deploy->canaries. */
bool deploy_is_canary(const struct deploy *deploy, ProtobufCBinaryData host);

/* Records that the client's present session has the turn. */
void deploy_note_session(struct deploy *deploy);

/* Waits until the hosts run the state of deploy->state_zxid, or until more time would not help. Unless the connection has
 * failed, deploy->table then has the reports of all hosts. */
enum deploy_result deploy_wait(struct deploy *deploy, enum deploy_phase phase);

/* ---- deploy_earlier.c ---- */

/* Sorts the changes since deploy->base_zxid into those of an unfinished deploy and those of others. Adds the paths that
 * only others have changed to `kept`, in the form of subtree.skipped. Warns of each change of others that cannot be kept.
 * `has_own_key` says that the unfinished deploy is known to have used the key of this one. */
enum err deploy_find_kept(const struct deploy *deploy, bool has_own_key, struct omap *kept);

/* ---- deploy_print.c ---- */

/* Prints a line on standard output, unless --json was given. */
void deploy_say(const struct deploy *deploy, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Shows the hosts of deploy->table, for a dry run. */
void deploy_print_hosts(const struct deploy *deploy);

/* Shows deploy->table as `rollout status --long` does, for a deploy that was not undone. */
void deploy_print_status(const struct deploy *deploy);

/* Shows how a wait has ended, with each host that lacks the state. */
void deploy_print_wait(const struct deploy *deploy, enum deploy_phase phase,
                       enum deploy_result result);

/* Prints the last line, or the JSON object. Returns the exit code. */
enum ctl_exit deploy_print_end(const struct deploy *deploy, enum deploy_result result);

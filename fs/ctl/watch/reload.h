/* SPDX-License-Identifier: Apache-2.0
 *
 * What the files of a reloading watch share. reload.c has the loop.
 */
#pragma once

#include "fs/ctl/local/install.h"
#include "fs/ctl/watch/health.h"
#include "fs/ctl/watch/reload_kept.h"
#include "fs/ctl/watch/reload_report.h"

enum round {
    ROUND_RAN,     /* the reload has run or was not needed; rounds.status is its exit status */
    ROUND_SKIPPED, /* the state was refused or already handled, or there is no state to apply */
    ROUND_FAILED,  /* a signal arrived, or an error was printed and the round is retried */
    ROUND_WAITS, /* the host has trouble, or --retry applies; the round is repeated after a growing pause */
};

/* The state that lasts from round to round. */
struct rounds {
    struct ctl *ctl;
    const char *path; /* watching->name */
    struct watching *watching;
    const struct watch_options *options;
    struct shell shell;
    struct reporter reporter;
    struct workdir workdir;
    struct install install;
    struct kept kept;
    struct health health;
    uv_signal_t hangup;

    bool has_level;   /* all replicas support histories */
    bool has_details; /* they also know the fields `pinned`, `shallow` and `undoes` of a report */
    bool has_history; /* the path had a history at the last query */
    uint64_t asked_zxid;      /* the ensemble's zxid at the last query */
    uint64_t pinned_zxid;     /* zxid of the state to which this host is pinned, or 0 */
    uint64_t pin_change_zxid; /* the newest change of a pin that the last query has shown */
    bool has_reported;        /* this process has reported since the path got its history */
    /* reports under this host's name at the last query; 2 stands for more too */
    size_t name_reports;
    bool undoes; /* the command has run `rollout wait --undo` (reload_undoer.h) */

    struct report report; /* result of the last round */
    int status;           /* exit status of the last reload */
    /* state.version of a refused state that must not be tried again, or 0 */
    uint64_t refused_version;
    /* hash of the content (state.content) that the host runs; 0 if unknown */
    uint64_t running_content;
    uint64_t installed_content; /* the same for the files of the last committed installation */
    struct buffer output;       /* of the last step */
    bool previews;              /* the check runs with preview.h */
    bool owes_reload;           /* the service may have other files than those in place */
    bool needs_new_times;  /* the service may have read files since the next state was written */
    bool has_skipped_exec; /* --exec must run once the unit is no longer stopped */
    bool awaits_recovery;  /* the service was unhealthy both before and after the refused state */
    bool has_adopted;      /* this process has applied a state */
    bool has_gone_back;    /* in this round, and with success */
    bool is_refusal_sure;  /* this round has refused before any signal */
    struct report sent;    /* the last report, without its health */
    struct report trouble; /* its `health` and `edited`, with their output */

    bool is_forced;       /* see force_round */
    uint64_t force_ms;    /* when to call it; UINT64_MAX: never */
    unsigned start_tries; /* see plan_next_try */
    uint64_t probe_ms;    /* when to probe the host next */
    char no_copy_text[128];
    uint64_t last_version;     /* state.version of the last round that had a state */
    struct known_state last;   /* of the same round */
    enum err no_state_printed; /* the last printed reason why there was no state to apply */
    enum err no_copy_printed;  /* the last printed reason why the directory was not copied */
    struct buffer tried_path;  /* ctl->path in the last round that had a state */
    uint64_t pause_ms;         /* the last pause after ROUND_WAITS; 0 after any other round */
    /* the end of --retry; 0 until the command fails for the newest change */
    uint64_t retry_until_ms;
};

/* ---- reload_round.c ---- */

/* Prints one escaped line on stderr. */
void rounds_log(const struct rounds *rounds, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Returns an empty state. */
struct state rounds_new_state(struct rounds *rounds);

/* Calls a function of install.h, without blocking the loop. */
bool rounds_install(struct rounds *rounds, bool (*step)(struct install *install));

/* Reports the result of the round that has read this zxid. */
void report_send(struct rounds *rounds, uint64_t zxid);

/* Looks for edited files, and notes them and the health for the next reports. Returns true if either has changed. */
bool report_take_health(struct rounds *rounds);

/* Repeats the last report, with the present health. */
void report_again(struct rounds *rounds);

/* Logs and reports why the host has no result for the new state yet. */
void report_waiting(struct rounds *rounds, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Records a refusal in rounds->report. */
void report_refusal(struct rounds *rounds, int status, const uint8_t *text, size_t len);

/* These two end a round: with a refusal that no command has caused, and because a private file cannot be written. */
enum round refuse(struct rounds *rounds, const struct state *state, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
enum round wait_for_room(struct rounds *rounds, int error);

/* ---- reload_read.c ---- */

static inline bool is_missing(enum err err)
{
    return err == ERR_NO_NODE || err == ERR_NOT_DIR;
}

static inline bool is_bad_link(const struct rounds *rounds, enum err err)
{
    return err != ERR_OK && err == rounds->ctl->link_err;
}

/* Asks whether the path has a history, and which state this host is allowed to apply. */
enum err ask_rollout(struct rounds *rounds);

/* Reads the state that this host is allowed to apply. If the path has a history, sets *out_zxid to the zxid of that state,
 * even if the node cannot be read. */
enum err announce_and_read(struct rounds *rounds, struct state *out, uint64_t *out_zxid);

/* Adds a copy of the directory to the state. A directory that cannot be copied is no error, because many commands do not
 * use the copy; rounds->no_copy_text then has the reason. */
enum err add_copy(struct rounds *rounds, struct state *state);

/* Reads and copies the state that the host runs from the history. Returns false if it is not there. */
bool read_running(struct rounds *rounds, struct state *out);

/* ---- reload_apply.c ---- */

/* Checks, installs and reloads. Leaves the result in rounds->report. */
enum round apply_state(struct rounds *rounds, struct state *state);

/* Records that the host runs this state. */
void apply_adopt(struct rounds *rounds, const struct state *state);

/* Gives the host the last state that worked. Returns ROUND_RAN or ROUND_WAITS. */
enum round apply_go_back(struct rounds *rounds);

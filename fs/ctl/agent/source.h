/* SPDX-License-Identifier: Apache-2.0
 *
 * Finds and reads the version that this host is allowed to apply: the current one, unless a pin names an older one.
 *
 * A pin on a link of the path keeps the host with the link's earlier target. If the history drops the pinned version, the
 * host keeps the files that it has. A copy starts again if nodes without a history change meanwhile. A whole directory
 * without a history gets three attempts.
 */
#pragma once

#include "fs/ctl/agent/status.h"

/* The caller sets the first three fields and zeroes the rest. */
struct source {
    struct context *context;
    struct agent *agent;
    struct status *status;

    /* The results of the last query. */
    uint64_t asked_zxid;      /* the ensemble's zxid */
    uint64_t change_zxid;     /* the newest change at or below the path */
    uint64_t pinned_zxid;     /* the version to which this host is pinned, or 0 */
    uint64_t rollback_zxid;   /* the pin's mark of a rollback, or 0 */
    uint64_t pin_change_zxid; /* the newest change of a pin */
    size_t name_reports;      /* reports under this host's name; 2 stands for more too */
    uint64_t deploy_zxid;     /* the lock of a deploy that is in a stage, or 0 */
    bool is_awaited;          /* a step of a rollback has pinned this host */
    bool is_repair;           /* the deploy must learn when this host begins to apply its change */
    bool has_batches;         /* a pin with batches applies to the path, or to one of its links */
    bool is_bystander;        /* the reports of this agent do not count in a deploy */
    bool is_held; /* pinned_zxid is the version that the host runs, and not that of the pin */

    /* The last version that source_fetch has returned. */
    struct known_state last;
    struct buffer last_path;
    char no_copy_text[128]; /* why it has no copy. That is no error: many commands need none. */

    bool needs_new_times;      /* the service may have read files since the version was written */
    enum err no_state_printed; /* the last printed reason why there was no version */
    enum err no_copy_printed;  /* the same for a missing copy */
};

/* AGENT_DO_FETCH. Fills an empty state, which the caller ends in any case. */
enum agent_result source_fetch(struct source *source, struct state *out,
                               struct agent_version *out_version);

/* Returns the zxid by which a deploy and `quorumctl log` name the fetched version. */
uint64_t source_change_zxid(const struct source *source, const struct state *state);

/* False if a read would have to wait for a connection. */
bool source_is_online(const struct source *source);

/* Sets *out_content to the hash of the version that the host should have now, or to 0 if there is none. Returns false if
 * that is unknown. */
bool source_peek(const struct source *source, uint64_t *out_content);

/* Between rounds: calls agent_on_awaited if a rollback waits for this host. */
void source_look_for_rollback(struct source *source);

/* Reads and copies the version that the host runs from the history. Returns false if it is not there. `content` is its
 * hash, or 0. */
bool source_read_running(struct source *source, uint64_t content, struct state *out);

/* True if the path may get a history. No stream tells of that, so call source_poll from time to time between rounds. */
bool source_needs_polls(const struct source *source);
void source_poll(struct source *source);

void source_done(struct source *source);

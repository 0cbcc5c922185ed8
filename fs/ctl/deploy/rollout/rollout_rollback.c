/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl rollout wait --undo: reverts a change that hosts have refused. The path gets back the state that these
 * hosts still run, or a newer one that most hosts have accepted.
 *
 * Invariants:
 *   1. A rollback never reverts a change that was made after the wait began. The author of that change is expected to run
 *      `rollout wait` for it.
 *   2. A rollback is never rolled back. Two hosts that refuse each other's state would otherwise change the path for ever.
 *   3. One sick host cannot take changes away from the others. A rollback never goes behind a state that most hosts had
 *      accepted before the refused change, nor behind the only state that most hosts have ever run.
 *   4. A deploy that has ended has made its own decision. If it has kept a change that most hosts run, so does a rollback.
 *
 * A change is "accepted", and stays, if the failed hosts were failing before and at least as many others run it; if most
 * hosts run it and have never run an older version; or if a deploy has kept it and more hosts run it than have failed.
 */
#include <string.h>
#include <sys/param.h>

#include "common/node/path.h"
#include "fs/ctl/copy/plan/plan_secrets.h"
#include "fs/ctl/copy/restore/restore_past.h"
#include "fs/ctl/deploy/rollout/rollout.h"

enum outcome {
    ROLLBACK_RESTORED,
    ROLLBACK_CHANGED,
    ROLLBACK_IS_ROLLBACK,
    ROLLBACK_UNKNOWN,
    ROLLBACK_ACCEPTED,
    ROLLBACK_SAME,
    ROLLBACK_KEPT,
    ROLLBACK_DEPLOYING,
    ROLLBACK_STOPPED,
    ROLLBACK_EXPIRED,
    ROLLBACK_FAILED,
};

static const struct {
    const char *name;
    const char *why;
} outcomes[] = {
    [ROLLBACK_RESTORED] = {"restored", NULL},
    [ROLLBACK_CHANGED] = {"changed", "it has changed since the wait began"},
    [ROLLBACK_IS_ROLLBACK] = {"already_undone", "the failed change is itself a rollback"},
    [ROLLBACK_UNKNOWN] = {"no_good_state",
                          "no earlier version has ever worked on the failed hosts"},
    [ROLLBACK_ACCEPTED] = {"accepted",
                           "most hosts run it, and the others were failing or behind before it"},
    [ROLLBACK_SAME] = {"same", "it already equals the last version that worked"},
    [ROLLBACK_KEPT] = {"accepted", "most hosts run it, and its deploy has kept it"},
    [ROLLBACK_DEPLOYING] = {"deploying", "a deploy is running, and decides that itself"},
    [ROLLBACK_STOPPED] = {"deploying", "a deploy has stopped; deploy again, or run deploy --abort"},
    [ROLLBACK_EXPIRED] = {"failed", "the history no longer has the last version that worked"},
    [ROLLBACK_FAILED] = {"failed", "the restore has failed"},
};

struct rollback {
    struct restore_request request;
    const Wire__Rollout *row; /* the newest counts of the path; may be NULL */
    uint64_t begin_zxid;
    uint64_t
        good_zxid; /* the last state that worked; older than request.at_zxid if it has expired */
    enum outcome outcome;
};

/* Each refusing host still runs some older state. Returns the zxid of the newest of these states, or 0 if none is
 * known. Restoring the newest state reverts the fewest changes. */
static uint64_t running_zxid(const struct rollout_table *table, const Wire__Rollout *row)
{
    uint64_t zxid = 0;

    for (size_t i = 0; i < table->report_count; i++) {
        const Wire__HostReport *report = table->reports[i];
        if (report->state == WIRE__HOST_STATE__HOST_REFUSED && report->running_zxid > zxid &&
            rollout_table_find(table, report->path) == row) {
            zxid = report->running_zxid;
        }
    }
    return zxid;
}

bool rollout_is_rollback(const struct last_change *change)
{
    return deploy_log_is_by(wire_text(change->writer), ROLLBACK_PROGRAM);
}

/* True if no node of the subtree has changed after this entry. A removal changes the directory. */
static bool is_older(const struct subtree *subtree, uint64_t zxid)
{
    for (size_t i = 0; i < subtree->count; i++) {
        const Wire__Attr *attr = &subtree->nodes[i].attr;
        if (attr->azxid > zxid || attr->mzxid > zxid || attr->pzxid > zxid) {
            return false;
        }
    }
    return true;
}

static bool is_kept_by_deploy(const Wire__Rollout *row, const struct last_change *last)
{
    return row != NULL && row->lock_zxid == 0 &&
           row->applied - row->rollback_services > row->refused &&
           deploy_log_is_by(wire_text(last->writer), DEPLOY_PROGRAM);
}

/* Returns false if the path has changed since the wait began, or if its last change is a rollback. A write after this
 * check is safe too. The restore has already read the current state, and its transaction fails if an affected node
 * changes after that read. */
static bool may_restore(void *arg, struct subtree *past, struct subtree *today)
{
    struct rollback *rollback = arg;
    struct ctl *ctl = today->ctl;
    const char *path = rollback->request.path;
    struct last_change last;
    enum err err = moment_last_change(ctl, wire_text(path), 0, &last);

    if (ctl_end(ctl, path, err) != CTL_OK) {
        rollback->outcome = ROLLBACK_FAILED;
    } else if (last.is_listed && last.zxid > rollback->begin_zxid) {
        rollback->outcome = ROLLBACK_CHANGED;
    } else if (rollout_is_rollback(&last)) {
        rollback->outcome = ROLLBACK_IS_ROLLBACK;
    } else if (rollback->row != NULL && rollback->row->lock_zxid != 0 &&
               !rollback->row->is_abandoned &&
               deploy_log_is_by(wire_text(last.writer), DEPLOY_PROGRAM)) {
        rollback->outcome = ROLLBACK_DEPLOYING;
    } else if (rollback->row != NULL && rollback->row->batch != 0 &&
               deploy_log_is_by(wire_text(last.writer), DEPLOY_PROGRAM)) {
        rollback->outcome = ROLLBACK_STOPPED;
    } else if (is_kept_by_deploy(rollback->row, &last)) {
        rollback->outcome = ROLLBACK_KEPT;
    } else if (rollback->good_zxid < past->zxid && !is_older(past, rollback->good_zxid)) {
        rollback->outcome = ROLLBACK_EXPIRED;
    }
    return rollback->outcome == ROLLBACK_RESTORED;
}

static void tell_of_secrets(void *arg, const struct plan *plan, uint64_t zxid)
{
    (void)arg, (void)zxid;
    plan_secrets_warn(plan);
}

/* True if the hosts that run the change outweigh those that refuse it. */
static bool is_accepted(const struct rollout_table *table, const struct rollout_table *all,
                        const Wire__Rollout *row)
{
    if (!rollout_has_witness(table, row)) {
        return row->applied - row->rollback_services >= row->refused;
    }
    return all != NULL && rollout_has_new_majority(all, row);
}

/* Chooses the state to restore, or sets the reason why there is none. */
static void choose_state(struct ctl *ctl, const struct rollout_table *table,
                         const struct rollout_table *all, const Wire__Rollout *row,
                         struct rollback *rollback)
{
    uint64_t running = running_zxid(table, row);

    if (running == 0) {
        rollback->outcome = ROLLBACK_UNKNOWN;
    } else if (is_accepted(table, all, row)) {
        rollback->outcome = ROLLBACK_ACCEPTED;
    } else if (all == NULL) {
        rollback->outcome = ROLLBACK_FAILED;
    } else {
        uint64_t accepted = rollout_accepted_zxid(all, row);
        uint64_t oldest = rollout_oldest_zxid(ctl, row->path);
        rollback->good_zxid = MAX(accepted, running);
        /* A path that was quiet for long still has that content in the oldest state of the history. */
        rollback->request.at_zxid = MAX(rollback->good_zxid, oldest);
    }
}

static void roll_back_path(struct ctl *ctl, struct rollback *rollback)
{
    struct restore_request *request = &rollback->request;

    if (request->at_zxid == 0) {
        return;
    }
    enum ctl_exit code = restore_past_path(ctl, request);
    if (rollback->outcome == ROLLBACK_RESTORED && request->zxid == 0) {
        rollback->outcome = code == CTL_OK ? ROLLBACK_SAME : ROLLBACK_FAILED;
    }
}

static void print_outcome(struct ctl *ctl, const struct rollback *rollback)
{
    const struct restore_request *request = &rollback->request;
    ProtobufCBinaryData name = wire_text(request->path);
    const char *path = ESCAPED(name);

    if (rollback->outcome == ROLLBACK_RESTORED) {
        (void)printf("Rolled back: %s has the version of zxid %" PRIu64 ", as zxid %" PRIu64 ".\n",
                     path, rollout_change_name(ctl, name, request->at_zxid), request->zxid);
    } else {
        (void)printf("Not rolled back: %s: %s.\n", path, outcomes[rollback->outcome].why);
    }
}

static json_t *outcome_json(const struct rollback *rollback)
{
    const struct restore_request *request = &rollback->request;

    return OBJECT(FIELD("path", wire_text(request->path)),
                  FIELD("result", outcomes[rollback->outcome].name),
                  FIELD("at_zxid", request->at_zxid), FIELD("zxid", request->zxid));
}

void rollout_roll_back(struct ctl *ctl, const struct rollout_table *table,
                       const struct rollout_table *all, uint64_t begin_zxid, json_t *json)
{
    json_t *list = json != NULL ? json_array() : NULL;
    const Wire__Rollout *restored = NULL;

    for (size_t i = 0; i < table->row_count; i++) {
        const Wire__Rollout *row = table->rows[i];
        char path[PATH_BYTES_MAX + 1];
        if (row->refused == 0 ||
            (restored != NULL && path_is_within(row->path.data, row->path.len, restored->path.data,
                                                restored->path.len))) {
            continue;
        }
        (void)snprintf(path, sizeof path, "%.*s", (int)row->path.len, (const char *)row->path.data);
        struct rollback rollback = {.request = {.path = path,
                                                .options.program = ROLLBACK_PROGRAM,
                                                .keeps_secrets = true,
                                                .guard = may_restore,
                                                .done = tell_of_secrets,
                                                .arg = &rollback},
                                    .row = all != NULL ? rollout_table_find(all, row->path) : NULL,
                                    .begin_zxid = begin_zxid};
        choose_state(ctl, table, all, row, &rollback);
        roll_back_path(ctl, &rollback);
        restored = rollback.outcome == ROLLBACK_RESTORED ? row : restored;
        if (json != NULL) {
            (void)json_array_append_new(list, outcome_json(&rollback));
        } else {
            print_outcome(ctl, &rollback);
        }
    }
    if (json != NULL) {
        (void)json_object_set_new(json, "undo", list);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * quorumctl rollout wait --undo: reverts a change that hosts have refused. The path gets back the state that these
 * hosts still run, or a newer one that most hosts have accepted.
 *
 * Invariants:
 *   1. An undo never reverts a change that was made after the wait began. The author of that change is expected to run
 *      `rollout wait` for it.
 *   2. An undo is never undone. Two hosts that refuse each other's state would otherwise change the path for ever.
 *   3. One sick host cannot take changes away from the others. An undo never goes behind a state that most hosts had
 *      accepted before the refused change, nor behind the only state that most hosts have ever run.
 *   4. A deploy that has ended has made its own decision. If it has kept a change that most hosts run, so does an undo.
 */
#include <string.h>
#include <sys/param.h>

#include "common/base/version.h"
#include "common/node/path.h"
#include "fs/ctl/restore/restore_past.h"
#include "fs/ctl/rollout/rollout.h"

enum outcome {
    UNDO_RESTORED,
    UNDO_CHANGED,
    UNDO_IS_UNDO,
    UNDO_UNKNOWN,
    UNDO_ACCEPTED,
    UNDO_SAME,
    UNDO_KEPT,
    UNDO_DEPLOYING,
    UNDO_EXPIRED,
    UNDO_FAILED,
};

static const struct {
    const char *name;
    const char *why;
} outcomes[] = {
    [UNDO_RESTORED] = {"restored", NULL},
    [UNDO_CHANGED] = {"changed", "it has changed since the wait began"},
    [UNDO_IS_UNDO] = {"already_undone", "the failed change is itself a rollback"},
    [UNDO_UNKNOWN] = {"no_good_state", "no earlier version has ever worked on the failed hosts"},
    [UNDO_ACCEPTED] = {"accepted",
                       "most hosts run it, and the others were failing or behind before it"},
    [UNDO_SAME] = {"same", "it already equals the last version that worked"},
    [UNDO_KEPT] = {"accepted", "most hosts run it, and its deploy has kept it"},
    [UNDO_DEPLOYING] = {"deploying", "a deploy is running, and decides that itself"},
    [UNDO_EXPIRED] = {"failed", "the history no longer has the last version that worked"},
    [UNDO_FAILED] = {"failed", "the restore has failed"},
};

struct undo {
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

bool rollout_is_by(ProtobufCBinaryData writer, const char *program)
{
    size_t len = strlen(program);

    return writer.len > len && memcmp(writer.data + writer.len - len, program, len) == 0;
}

bool rollout_is_undo(const struct last_change *change)
{
    return rollout_is_by(wire_text(change->writer), ROLLOUT_UNDO_PROGRAM);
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
    return row != NULL && row->lock_zxid == 0 && row->applied - row->undoers > row->refused &&
           rollout_is_by(wire_text(last->writer), DEPLOY_PROGRAM);
}

/* Returns false if the path has changed since the wait began, or if its last change is an undo. A write after this
 * check is safe too. The restore has already read the current state, and its transaction fails if an affected node
 * changes after that read. */
static bool may_restore(void *arg, const struct subtree *past, const struct subtree *today)
{
    struct undo *undo = arg;
    struct ctl *ctl = today->ctl;
    const char *path = undo->request.path;
    struct last_change last;
    enum err err = moment_last_change(ctl, wire_text(path), 0, &last);

    if (ctl_end(ctl, path, err) != CTL_OK) {
        undo->outcome = UNDO_FAILED;
    } else if (last.is_listed && last.zxid > undo->begin_zxid) {
        undo->outcome = UNDO_CHANGED;
    } else if (rollout_is_undo(&last)) {
        undo->outcome = UNDO_IS_UNDO;
    } else if (undo->row != NULL && undo->row->lock_zxid != 0 && !undo->row->is_abandoned &&
               rollout_is_by(wire_text(last.writer), DEPLOY_PROGRAM)) {
        undo->outcome = UNDO_DEPLOYING;
    } else if (is_kept_by_deploy(undo->row, &last)) {
        undo->outcome = UNDO_KEPT;
    } else if (undo->good_zxid < past->zxid && !is_older(past, undo->good_zxid)) {
        undo->outcome = UNDO_EXPIRED;
    }
    return undo->outcome == UNDO_RESTORED;
}

/* True if the hosts that run the change outweigh those that refuse it. */
static bool is_accepted(struct ctl *ctl, const struct rollout_table *table,
                        const struct rollout_table *all, const Wire__Rollout *row)
{
    if (!rollout_has_witness(table, row)) {
        return row->applied - row->undoers >= row->refused;
    }
    return all != NULL && rollout_has_new_majority(all, row) &&
           ctl_require_level(ctl, FEATURE_ROLLOUTS) == ERR_OK;
}

/* Chooses the state to restore, or sets the reason why there is none. */
static void choose_state(struct ctl *ctl, const struct rollout_table *table,
                         const struct rollout_table *all, const Wire__Rollout *row,
                         struct undo *undo)
{
    uint64_t running = running_zxid(table, row);

    if (running == 0) {
        undo->outcome = UNDO_UNKNOWN;
    } else if (is_accepted(ctl, table, all, row)) {
        undo->outcome = UNDO_ACCEPTED;
    } else if (all == NULL) {
        undo->outcome = UNDO_FAILED;
    } else {
        uint64_t accepted = rollout_accepted_zxid(all, row);
        uint64_t oldest = rollout_oldest_zxid(ctl, row->path);
        undo->good_zxid = MAX(accepted, running);
        /* A path that was quiet for long still has that content in the oldest state of the history. */
        undo->request.at_zxid = MAX(undo->good_zxid, oldest);
    }
}

static void undo_path(struct ctl *ctl, struct undo *undo)
{
    struct restore_request *request = &undo->request;
    bool is_json = ctl->json;

    if (request->at_zxid == 0) {
        return;
    }
    /* Print errors only on stderr, because the command's output must be a single JSON object. */
    ctl->json = false;
    enum ctl_exit code = restore_past_path(ctl, request);
    ctl->json = is_json;
    if (undo->outcome == UNDO_RESTORED && request->zxid == 0) {
        undo->outcome = code == CTL_OK ? UNDO_SAME : UNDO_FAILED;
    }
}

static void print_outcome(struct ctl *ctl, const struct undo *undo)
{
    const struct restore_request *request = &undo->request;
    ProtobufCBinaryData name = wire_text(request->path);
    const char *path = ESCAPED(name);

    if (undo->outcome == UNDO_RESTORED) {
        (void)printf("Rolled back: %s has the version of zxid %" PRIu64 ", as zxid %" PRIu64 ".\n",
                     path, rollout_change_name(ctl, name, request->at_zxid), request->zxid);
    } else {
        (void)printf("Not rolled back: %s: %s.\n", path, outcomes[undo->outcome].why);
    }
}

static json_t *outcome_json(const struct undo *undo)
{
    const struct restore_request *request = &undo->request;

    return OBJECT(FIELD("path", wire_text(request->path)),
                  FIELD("result", outcomes[undo->outcome].name), FIELD("at_zxid", request->at_zxid),
                  FIELD("zxid", request->zxid));
}

void rollout_undo(struct ctl *ctl, const struct rollout_table *table,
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
        struct undo undo = {.request = {.path = path,
                                        .options.program = ROLLOUT_UNDO_PROGRAM,
                                        .guard = may_restore,
                                        .arg = &undo},
                            .row = all != NULL ? rollout_table_find(all, row->path) : NULL,
                            .begin_zxid = begin_zxid};
        choose_state(ctl, table, all, row, &undo);
        undo_path(ctl, &undo);
        restored = undo.outcome == UNDO_RESTORED ? row : restored;
        if (json != NULL) {
            (void)json_array_append_new(list, outcome_json(&undo));
        } else {
            print_outcome(ctl, &undo);
        }
    }
    if (json != NULL) {
        (void)json_object_set_new(json, "undo", list);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the past subtree and the current subtree. Then plans the transaction (plan.h), sends it and prints the
 * result. If somebody has changed the subtree meanwhile, the whole transaction fails. The current subtree is then read
 * and compared again.
 */
#include "fs/ctl/copy/restore/restore_past.h"

#include <string.h>

#include "common/base/omap.h"
#include "fs/ctl/copy/history/journal.h"
#include "fs/ctl/copy/plan/plan_secrets.h"
#include "fs/ctl/copy/restore/restore_last.h"
#include "fs/ctl/copy/restore/restore_parts.h"
#include "fs/ctl/core/moment.h"
#include "fs/ctl/core/resolve.h"

struct restore {
    struct ctl *ctl;
    const char *to;     /* the target as the user gave it; ctl->path is its path in the tree */
    struct buffer from; /* the path in the past */
    struct moment moment;
    bool is_dry_run;
    bool is_forced;
    bool only_missing;
    bool replaces;
    const struct restore_request *request; /* NULL if the user ran `quorumctl restore` */
    struct subtree past;
    struct subtree today;
    struct early_read above;   /* the lookup of the target's directory */
    struct early_read history; /* of the target */
    struct plan plan;
    uint64_t zxid; /* zxid of the transaction, or 0 if none was applied */
    enum err err;  /* the error of the last plan */
};

/* ---- unseen directories ----
 *
 * A directory is "unseen" if it existed at the moment to restore, but the history does not show it. This happens if it
 * had a history setting of its own then, which was removed later. A restore must not mistake such a directory for a
 * newer one and delete it. A directory that merely had another path at that moment is not unseen.
 */

/* Looks the directory that is now at `path` up at `zxid`. It might have been renamed since, so the journal is used to find its
 * old path. */
static enum err look_up_then(struct ctl *ctl, const char *path, uint64_t zxid)
{
    AUTO(journal_done) struct journal journal = {.ctl = ctl, .scope = path};
    size_t later = 0; /* number of changes after `zxid` */

    TRY(journal_read_since(&journal, zxid, &later));
    const char *then = later < journal.count ? journal.changes[later].scope : journal.scope;
    return ctl_ask(ctl, REQUEST_LOOKUP(AT_PAST(then, strlen(then), zxid)), NULL);
}

/* Sets *out to true if the history at `zxid` lacks the directory that is now at `path`. */
static enum err is_unseen(struct ctl *ctl, const char *path, uint64_t zxid, bool *out)
{
    enum err err = look_up_then(ctl, path, zxid);

    *out = err == ERR_NO_NODE || err == ERR_NOT_DIR;
    return *out || err == ERR_ACCESS ? ERR_OK : err;
}

/* Marks each "unseen" directory (see above) of `today` as unrecorded. Everything in such a directory is marked too.
 * `past` and `today` have the same root. */
static enum err mark_unseen(const struct subtree *past, struct subtree *today)
{
    /* the inode numbers of the past nodes whose kind allows children */
    AUTO_OMAP struct omap *seen = omap_new();

    for (size_t i = 0; i < past->count; i++) {
        const Wire__Attr *attr = &past->nodes[i].attr;
        if (attr->kind == WIRE__KIND__KIND_DIR || attr->kind == WIRE__KIND__KIND_PLAIN) {
            omap_put(seen, &attr->ino, sizeof attr->ino, "", 0);
        }
    }
    for (size_t i = 1; i < today->count; i++) {
        struct subtree_node *node = &today->nodes[i];
        node->is_unrecorded = node->is_unrecorded || today->nodes[node->parent].is_unrecorded;
        if (node->is_unrecorded || !subtree_is_dir(node) || node->attr.czxid > past->zxid ||
            omap_get(seen, &node->attr.ino, sizeof node->attr.ino) != NULL) {
            continue;
        }
        TRY(is_unseen(today->ctl, subtree_join(today->top, node->path, &today->path), past->zxid,
                      &node->is_unrecorded));
    }
    return ERR_OK;
}

/* ---- the report ---- */

static enum ctl_exit report(const struct restore *restore)
{
    const struct moment *moment = &restore->moment;
    const struct when_text time = when_format(moment->time_ns);

    plan_secrets_warn(&restore->plan);
    if (restore->ctl->json) {
        ctl_json_print(OBJECT(FIELD("at_zxid", moment->zxid), FIELD("at_ns", moment->time_ns),
                              FIELD("zxid", restore->zxid),
                              FIELD("changes", plan_json(&restore->plan))));
        return CTL_OK;
    }
    size_t count = plan_print(&restore->plan);
    const char *what = restore->only_missing ? "what was missing from" : "the state of";
    if (restore->plan.packed.len == 0) {
        (void)printf("Nothing %s%s from zxid %" PRIu64 " (%s).\n", count != 0 ? "else " : "",
                     restore->only_missing ? "is missing" : "differs", moment->zxid, time.text);
    } else if (restore->zxid == 0) {
        (void)printf("This would restore %s zxid %" PRIu64 " (%s). Nothing was changed.\n", what,
                     moment->zxid, time.text);
    } else {
        (void)printf("Restored %s zxid %" PRIu64 " (%s) as zxid %" PRIu64 ".\n", what, moment->zxid,
                     time.text, restore->zxid);
    }
    return CTL_OK;
}

/* ---- the transaction ---- */

/* Fails with ERR_HISTORY_SMALL if the lost data alone exceeds the target's history. The replicas make the exact check,
 * but not in a dry run, and only after all data is uploaded. */
static enum err check_room(struct restore *restore)
{
    enum err err = early_read_wait(&restore->history);

    if (err != ERR_OK) {
        return err == ERR_NO_HISTORY ? ERR_OK : err;
    }
    const Wire__History *history = restore->history.answer->history;
    return history != NULL && restore->plan.lost_bytes > history->bytes_max ? ERR_HISTORY_SMALL
                                                                            : ERR_OK;
}

static enum err make_plan(struct restore *restore)
{
    struct plan *plan = &restore->plan;

    TRY(plan_prepare(plan, restore->ctl));
    TRY(plan_make(plan));
    if (plan->lost_bytes == 0 || restore->is_forced) {
        return ERR_OK;
    }
    return check_room(restore);
}

static enum err send_plan(struct restore *restore)
{
    const struct plan_options own = {.is_forced = restore->is_forced};

    if (restore->plan.packed.len == 0 || restore->is_dry_run) {
        return ERR_OK;
    }
    return plan_send(&restore->plan, restore->request != NULL ? &restore->request->options : &own,
                     &restore->zxid);
}

static bool is_in_place(const struct restore *restore)
{
    return strcmp(restore->today.top, restore->past.top) == 0;
}

/* Checks whether the restore is allowed to write to the target. Also gets the attributes of the target's parent
 * directory. On failure, prints an error and returns false. */
static bool check_target(struct restore *restore, Wire__Attr *out_above)
{
    struct ctl *ctl = restore->ctl;

    if (restore->today.count != 0 && !restore->replaces && !restore->only_missing &&
        !is_in_place(restore)) {
        (void)ctl_fail_because(ctl, restore->to, ERR_EXISTS,
                               "already exists; restore to another path, or use --replace");
        return false;
    }
    enum err err = node_stat_early(&restore->above, out_above);
    /* The client's key might give access only to the restored directory, and not to its parent. */
    if (err == ERR_ACCESS && restore->today.count != 0) {
        return true;
    }
    if (err == ERR_NO_NODE) {
        (void)ctl_fail_because(ctl, restore->to, err,
                               "the parent directory does not exist; restore or create it first");
        return false;
    }
    if (err != ERR_OK) {
        (void)ctl_fail(ctl, restore->to, err);
        return false;
    }
    if (out_above->kind != WIRE__KIND__KIND_DIR && out_above->kind != WIRE__KIND__KIND_PLAIN) {
        (void)ctl_fail(ctl, restore->to, ERR_NOT_DIR);
        return false;
    }
    return true;
}

/* On failure, prints an error and returns false. */
static bool check_request(struct restore *restore)
{
    const struct restore_request *request = restore->request;

    if (request != NULL ? request->keeps_secrets : !restore->only_missing) {
        plan_secrets_keep(&restore->past, &restore->today, SECRETS_STAY);
    }
    return request == NULL || request->guard == NULL ||
           request->guard(request->arg, &restore->past, &restore->today);
}

/* These answers are needed only after the target is read, but can come with it. */
static void ask_about_target(struct restore *restore)
{
    const char *top = restore->today.top;
    size_t above_len = (size_t)(strrchr(top, '/') - top);

    early_read_send(&restore->above, restore->ctl,
                    REQUEST_LOOKUP(AT_PATH(top, above_len != 0 ? above_len : 1)));
    early_read_send(&restore->history, restore->ctl,
                    REQUEST_HISTORY_READ(AT_PATH(top, strlen(top))));
}

static enum err read_today_again(struct restore *restore)
{
    plan_done(&restore->plan);
    subtree_done(&restore->today);
    ask_about_target(restore);
    return subtree_read(&restore->today);
}

/* `read_err` is the result of reading restore->today. */
static enum err complete_today(struct restore *restore, enum err read_err)
{
    TRY(read_err);
    if (is_in_place(restore) && restore->today.zxid == 0 && !restore->only_missing) {
        TRY(mark_unseen(&restore->past, &restore->today));
    }
    if (restore->request != NULL && restore->request->wants_whole) {
        return restore_parts_replace(&restore->past, &restore->today);
    }
    return ERR_OK;
}

/* Fills in the inputs of the plan, and checks them. On failure, prints an error. */
static enum ctl_exit begin_plan(struct restore *restore)
{
    const struct restore_request *request = restore->request;

    if (restore->only_missing) {
        enum err err = restore_last_states(&restore->past, &restore->today);
        if (err != ERR_OK) {
            return subtree_fail(&restore->past, err);
        }
    }
    restore->plan = (struct plan){.wanted = &restore->past,
                                  .current = &restore->today,
                                  .condition = request != NULL ? request->condition : NULL,
                                  .shows_modes = request != NULL && request->shows_modes,
                                  .keeps_closed = request != NULL && request->keeps_closed,
                                  .only_missing = restore->only_missing,
                                  .failed = SUBTREE_NONE};
    return check_target(restore, &restore->plan.above) && check_request(restore) ? CTL_OK
                                                                                 : CTL_FAILED;
}

/* Sets *out_is_refused if the review has printed an error. Nothing is sent then. */
static enum err plan_and_send(struct restore *restore, bool *out_is_refused)
{
    const struct restore_request *request = restore->request;

    TRY(make_plan(restore));
    if (request != NULL && request->review != NULL &&
        !request->review(request->arg, &restore->plan)) {
        *out_is_refused = true;
        return ERR_INVALID;
    }
    return send_plan(restore);
}

/* `read_err` is the result of the first read of restore->today. */
static enum ctl_exit compare_and_send(struct restore *restore, enum err read_err)
{
    for (unsigned tries = 1;; tries++) {
        enum err err = complete_today(restore, tries == 1 ? read_err : read_today_again(restore));
        if (err == ERR_BAD_VERSION && tries < PLAN_TRIES_MAX) {
            continue;
        }
        if (err != ERR_OK) {
            return subtree_fail(&restore->today, err);
        }
        enum ctl_exit code = begin_plan(restore);
        if (code != CTL_OK) {
            return code;
        }
        bool is_refused = false;
        err = plan_and_send(restore, &is_refused);
        if (is_refused) {
            return CTL_FAILED;
        }
        if (err == ERR_OK) {
            restore_parts_warn(&restore->plan);
            return restore->request != NULL ? CTL_OK : report(restore);
        }
        if (!plan_is_conflict(&restore->plan, err) || tries == PLAN_TRIES_MAX) {
            restore->err = err;
            return plan_fail(&restore->plan, restore->to, err);
        }
    }
}

static enum ctl_exit read_and_restore(struct restore *restore, const char *argument,
                                      const char *from, const char *to)
{
    struct ctl *ctl = restore->ctl;
    const struct omap *kept = restore->request != NULL ? restore->request->kept : NULL;
    const char *const *excludes = restore->request != NULL ? restore->request->excludes : NULL;

    restore->past = (struct subtree){.ctl = ctl,
                                     .top = from,
                                     .zxid = restore->moment.zxid,
                                     .reads_acls = true,
                                     .skipped = kept,
                                     .excludes = excludes};
    restore->today =
        (struct subtree){.ctl = ctl,
                         .top = to,
                         .zxid = restore->request != NULL ? restore->request->base_zxid : 0,
                         .marks_unrecorded = true,
                         .reads_acls = true,
                         .skipped = kept,
                         .excludes = excludes};
    if (restore->request != NULL && restore->request->past_excludes != NULL) {
        restore->past.excludes = restore->request->past_excludes;
    }
    ask_about_target(restore);
    enum err today_err = ERR_OK;
    enum err err = subtree_read_both(&restore->past, &restore->today, &today_err);
    if (err != ERR_OK) {
        return subtree_fail(&restore->past, err);
    }
    if (restore->past.count == 0 && (restore->request == NULL || !restore->request->may_remove)) {
        return moment_end(ctl, argument, restore->moment.zxid, ERR_NO_NODE);
    }
    return compare_and_send(restore, today_err);
}

static enum ctl_exit run(struct restore *restore, const char *argument)
{
    struct ctl *ctl = restore->ctl;
    enum err err = ctl_path(ctl, argument, &restore->from);

    if (err != ERR_OK) {
        return ctl_fail(ctl, argument, err);
    }
    if (ctl_path(ctl, restore->to, &ctl->path) == ERR_OK) {
        ctl_use_socket_if_keyless(ctl);
    }
    if (!ctl_open(ctl, restore->to, /* session */ !restore->is_dry_run) ||
        ctl_end(ctl, argument, resolve_argument(ctl, argument, &restore->from)) != CTL_OK ||
        !moment_find(ctl, &restore->from, argument, &restore->moment)) {
        return CTL_FAILED;
    }
    err = moment_date(ctl, &restore->from, &restore->moment);
    if (err != ERR_OK) {
        return ctl_fail(ctl, argument, err);
    }
    return read_and_restore(restore, argument, (const char *)restore->from.data,
                            (const char *)ctl->path.data);
}

static void restore_done(struct restore *restore)
{
    plan_done(&restore->plan);
    early_read_done(&restore->above);
    early_read_done(&restore->history);
    subtree_done(&restore->past);
    subtree_done(&restore->today);
    buffer_done(&restore->from);
}

enum ctl_exit restore_past(struct ctl *ctl, const struct restore_options *options)
{
    struct restore restore = {.ctl = ctl,
                              .to = ctl->argv[ctl->argc - 1],
                              .is_dry_run = options->is_dry_run,
                              .is_forced = options->is_forced,
                              .only_missing = options->only_missing,
                              .replaces = options->replaces,
                              .moment = options->at};
    enum ctl_exit code = run(&restore, ctl->argv[0]);

    restore_done(&restore);
    return code;
}

enum ctl_exit restore_past_path(struct ctl *ctl, struct restore_request *request)
{
    struct restore restore = {.ctl = ctl,
                              .to = request->path,
                              .moment.zxid = request->at_zxid,
                              .is_dry_run = request->is_dry_run,
                              .request = request};
    enum ctl_exit code = read_and_restore(&restore, request->path, request->path, request->path);

    if (code == CTL_OK && request->done != NULL) {
        request->done(request->arg, &restore.plan, restore.zxid);
    }
    request->zxid = restore.zxid;
    request->err = restore.err;
    restore_done(&restore);
    return code;
}

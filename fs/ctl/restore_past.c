/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads the past subtree and the current subtree. Then plans the transaction (restore_plan.h), sends it and prints the
 * result. If somebody has changed the subtree meanwhile, the whole transaction fails. The current subtree is then read
 * and compared again.
 */
#include "fs/ctl/restore_past.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/omap.h"
#include "fs/ctl/journal.h"
#include "fs/ctl/moment.h"
#include "fs/ctl/restore_plan.h"

#define TRIES_MAX 20u
/* maximum width of the name column; longer names shift the rest of their line */
#define WIDTH_MAX 40

struct restore {
    struct ctl *ctl;
    const char *to;     /* the target as the user gave it; ctl->path is its path in the tree */
    struct buffer from; /* the path in the past */
    struct moment moment;
    bool is_dry_run;
    const struct restore_request *request; /* NULL if the user ran `quorumctl restore` */
    struct subtree past;
    struct subtree today;
    struct plan plan;
    uint64_t zxid; /* zxid of the transaction, or 0 if none was applied */
};

/* ---- unseen directories ----
 *
 * A directory is "unseen" if it existed at the moment to restore, but the history does not show it. This happens if it
 * had a history setting of its own then, which was removed later. A restore must not mistake such a directory for a
 * newer one and delete it. A directory that merely had another path at that moment is not unseen.
 */

/* Sets *out to true if the history at `zxid` lacks the directory that is now at `path`. The directory might have been
 * renamed since `zxid`, so the journal is used to find its old path. */
static enum err is_unseen(struct ctl *ctl, const char *path, uint64_t zxid, bool *out)
{
    struct journal journal = {.ctl = ctl, .scope = path};
    size_t later = 0; /* number of changes after `zxid` */
    enum err err = ERR_OK;

    while (err == ERR_OK && later == journal.count && !journal.is_complete) {
        err = journal_read(&journal, journal.count + 1);
        while (later < journal.count && journal.changes[later].logged->zxid > zxid) {
            later++;
        }
    }
    if (err == ERR_OK) {
        const char *then = later < journal.count ? journal.changes[later].scope : journal.scope;
        err = ctl_ask(ctl, REQUEST_LOOKUP(AT_PAST(then, strlen(then), zxid)), NULL);
    }
    journal_done(&journal);
    *out = err == ERR_NO_NODE || err == ERR_NOT_DIR;
    return *out || err == ERR_ACCESS ? ERR_OK : err;
}

/* Marks each "unseen" directory (see above) of `today` as unrecorded. Everything in such a directory is marked too.
 * `past` and `today` have the same root. */
static enum err mark_unseen(const struct subtree *past, struct subtree *today)
{
    /* the inode numbers of the past nodes whose kind allows children */
    struct omap *seen = omap_new();
    enum err err = seen != NULL ? ERR_OK : ERR_MEMORY;

    for (size_t i = 0; err == ERR_OK && i < past->count; i++) {
        const Wire__Attr *attr = &past->nodes[i].attr;
        if (attr->kind == WIRE__KIND__KIND_DIR || attr->kind == WIRE__KIND__KIND_PLAIN) {
            err = omap_put(seen, &attr->ino, sizeof attr->ino, "", 0);
        }
    }
    for (size_t i = 1; err == ERR_OK && i < today->count; i++) {
        struct subtree_node *node = &today->nodes[i];
        node->is_unrecorded = node->is_unrecorded || today->nodes[node->parent].is_unrecorded;
        if (node->is_unrecorded || !subtree_is_dir(node) || node->attr.czxid > past->zxid ||
            omap_get(seen, &node->attr.ino, sizeof node->attr.ino) != NULL) {
            continue;
        }
        err = subtree_join(today->top, node->path, &today->path);
        if (err == ERR_OK) {
            err = is_unseen(today->ctl, (const char *)today->path.data, past->zxid,
                            &node->is_unrecorded);
        }
    }
    omap_free(seen);
    return err;
}

/* ---- the report ---- */

struct row {
    const char *path;
    bool is_dir;
    bool is_past;
    const char *why;
};

/* Orders the rows by path. For the same path, the removed node comes before the node that replaces it. */
static int compare_rows(const void *a, const void *b)
{
    const struct row *left = a;
    const struct row *right = b;
    int order = subtree_order(left->path, right->path);

    return order != 0 ? order : left->is_past - right->is_past;
}

/* Fills `rows`, which has room for each node of the plan. Returns their number. */
static size_t make_rows(const struct plan *plan, struct row *rows)
{
    size_t count = 0;

    for (size_t i = 0; i < plan->count; i++) {
        const struct plan_node *node = &plan->nodes[i];
        bool is_past = node->past != SUBTREE_NONE;
        if (node->why.len != 0) {
            rows[count++] =
                (struct row){.path = plan_path(plan, i),
                             .is_dir = subtree_is_dir(is_past ? &plan->past->nodes[node->past]
                                                              : &plan->today->nodes[i]),
                             .is_past = is_past,
                             .why = (const char *)node->why.data};
        }
    }
    qsort(rows, count, sizeof *rows, compare_rows);
    return count;
}

/* Sets `out` to the escaped name of a row. The name is the row's path below the root of the subtree. If the root is a
 * directory, it is shown as "./". Any other root is shown by its own name. */
static void name_row(const struct restore *restore, const struct row *row, struct buffer *out)
{
    const char *name = row->path[0] != '\0' ? row->path + 1 : strrchr(restore->today.top, '/') + 1;

    name = row->path[0] == '\0' && row->is_dir ? "." : name;
    buffer_clear(out);
    (void)buffer_printf(out, "%s%s", ctl_escape(name, strlen(name)), row->is_dir ? "/" : "");
}

static void print_text(const struct restore *restore, const struct row *rows, size_t count)
{
    const struct moment_text moment =
        moment_format(restore->moment.when.time_ns, restore->moment.zxid);
    struct buffer name = {0};
    size_t width = 0;

    for (size_t i = 0; i < count; i++) {
        name_row(restore, &rows[i], &name);
        width = name.len > width && name.len <= WIDTH_MAX ? name.len : width;
    }
    for (size_t i = 0; i < count; i++) {
        name_row(restore, &rows[i], &name);
        (void)printf("%-*.*s  %s\n", (int)width, (int)name.len, (const char *)name.data,
                     rows[i].why);
    }
    buffer_done(&name);
    if (restore->plan.packed.len == 0) {
        (void)printf("Nothing %sdiffers from %s.\n", count != 0 ? "else " : "", moment.text);
    } else if (restore->zxid == 0) {
        (void)printf("This would restore the state of %s. Nothing was changed.\n", moment.text);
    } else {
        (void)printf("Restored the state of %s as zxid %" PRIu64 ".\n", moment.text, restore->zxid);
    }
}

static void print_json(const struct restore *restore, const struct row *rows, size_t count)
{
    json_t *changes = json_array();
    struct buffer path = {0};

    for (size_t i = 0; i < count && subtree_join(restore->today.top, rows[i].path, &path) == ERR_OK;
         i++) {
        (void)json_array_append_new(
            changes, OBJECT(FIELD("path", path),
                            FIELD("what", wire_bytes(rows[i].why, strlen(rows[i].why)))));
    }
    buffer_done(&path);
    ctl_json_print(OBJECT(FIELD("at_zxid", restore->moment.zxid), FIELD("zxid", restore->zxid),
                          FIELD("changes", changes)));
}

static enum ctl_exit report(const struct restore *restore)
{
    struct row *rows = calloc(restore->plan.count + 1, sizeof *rows);

    if (rows == NULL) {
        return ctl_fail(restore->ctl, restore->to, ERR_MEMORY);
    }
    size_t count = make_rows(&restore->plan, rows);
    if (restore->ctl->json) {
        print_json(restore, rows, count);
    } else {
        print_text(restore, rows, count);
    }
    free(rows);
    return CTL_OK;
}

/* ---- the transaction ---- */

static enum err send_plan(struct restore *restore)
{
    struct plan *plan = &restore->plan;
    ProtobufCMessage *message = NULL;
    Wire__Answer *answer = NULL;
    enum err err =
        wire_unpack(&wire__multi_op__descriptor, plan->packed.data, plan->packed.len, &message);

    if (err != ERR_OK) {
        return err;
    }
    const Wire__MultiOp *multi = (const Wire__MultiOp *)message;
    Wire__Request *request = REQUEST_MULTI(multi->parts, multi->n_parts);
    if (restore->request != NULL) {
        request->program = wire_bytes(restore->request->program, strlen(restore->request->program));
        request->program_uid = geteuid();
    }
    err = ctl_ask_details(restore->ctl, request, &answer);
    restore->zxid = err == ERR_OK && answer != NULL ? answer->zxid : 0;
    for (size_t i = 0; answer != NULL && i < answer->n_parts && i < multi->n_parts; i++) {
        if (err != ERR_OK && answer->parts[i]->err == (int32_t)err) {
            plan->failed = get_be64(plan->subjects.data + 8 * i);
        }
    }
    ctl_free(answer);
    wire_free(message);
    return err;
}

/* True for the errors that another client's change causes. */
static bool is_conflict(enum err err)
{
    return err == ERR_BAD_VERSION || err == ERR_STALE || err == ERR_NO_NODE || err == ERR_EXISTS ||
           err == ERR_NOT_EMPTY || err == ERR_NOT_DIR || err == ERR_IS_DIR || err == ERR_LOOP;
}

static struct restore_user find_user(const struct ctl *ctl)
{
    struct client_status status;

    client_status(ctl->client, &status);
    return (struct restore_user){
        .is_root = status.trusted && !status.no_root, .uid = geteuid(), .gid = getegid()};
}

static enum ctl_exit plan_failed(const struct restore *restore, enum err err)
{
    const struct plan *plan = &restore->plan;
    const struct ctl *ctl = restore->ctl;
    struct buffer path = {0};

    if (err == ERR_TOO_BIG) {
        return ctl_fail_because(
            ctl, restore->to, err,
            "too many changes for one transaction: restore some subdirectories first");
    }
    if (plan->failed == SUBTREE_NONE ||
        subtree_join(plan->today->top, plan_path(plan, plan->failed), &path) != ERR_OK) {
        return ctl_fail(ctl, restore->to, err);
    }
    const char *why = err_text(err);
    if (plan->err == ERR_NOT_EMPTY) {
        why = "is in the way of a restored node, and contains nodes that the history does not "
              "cover: move it away";
    } else if (is_conflict(err)) {
        why = "keeps changing: stop the program that writes it";
    }
    enum ctl_exit code =
        ctl_fail_because(ctl, (const char *)path.data, err, "%s; nothing was restored", why);
    buffer_done(&path);
    return code;
}

static bool is_in_place(const struct restore *restore)
{
    return strcmp(restore->today.top, restore->past.top) == 0;
}

/* Checks whether the restore is allowed to write to the target. Also gets the attributes of the target's parent
 * directory. On failure, prints an error and returns false. */
static bool check_target(const struct restore *restore, Wire__Attr *out_above)
{
    struct ctl *ctl = restore->ctl;
    const char *top = restore->today.top;
    size_t above_len = (size_t)(strrchr(top, '/') - top);

    if (restore->today.count != 0 && !ctl->given['r'] && !is_in_place(restore)) {
        (void)ctl_fail_because(ctl, restore->to, ERR_EXISTS,
                               "already exists; restore to another path, or use --replace");
        return false;
    }
    enum err err = node_stat(ctl, AT_PATH(top, above_len != 0 ? above_len : 1), out_above);
    if (err == ERR_OK && out_above->kind != WIRE__KIND__KIND_DIR &&
        out_above->kind != WIRE__KIND__KIND_PLAIN) {
        err = ERR_NOT_DIR;
    } else if (restore->today.count != 0 && err == ERR_ACCESS) {
        /* Ignore the error. The client's key might give access only to the restored directory, and not to its
         * parent. */
        err = ERR_OK;
    }
    if (err == ERR_NO_NODE) {
        (void)ctl_fail_because(ctl, restore->to, err,
                               "the parent directory does not exist; restore or create it first");
    } else if (err != ERR_OK) {
        (void)ctl_fail(ctl, restore->to, err);
    }
    return err == ERR_OK;
}

static enum ctl_exit compare_and_send(struct restore *restore)
{
    const struct restore_request *request = restore->request;
    struct plan *plan = &restore->plan;

    for (unsigned tries = 1;; tries++) {
        plan_done(plan);
        subtree_done(&restore->today);
        enum err err = subtree_read(&restore->today);
        if (err == ERR_OK && is_in_place(restore)) {
            err = mark_unseen(&restore->past, &restore->today);
        }
        if (err == ERR_BAD_VERSION && tries < TRIES_MAX) {
            continue;
        }
        if (err != ERR_OK) {
            return subtree_fail(&restore->today, err);
        }
        *plan = (struct plan){
            .past = &restore->past, .today = &restore->today, .user = find_user(restore->ctl)};
        if (!check_target(restore, &plan->above) ||
            (request != NULL && !request->may_restore(restore->ctl, request->arg))) {
            return CTL_FAILED;
        }
        err = plan_make(plan);
        if (err == ERR_OK && plan->packed.len != 0 && !restore->is_dry_run) {
            err = send_plan(restore);
        }
        if (err == ERR_OK) {
            return request != NULL ? CTL_OK : report(restore);
        }
        if (!is_conflict(err) || plan->err == ERR_NOT_EMPTY || tries == TRIES_MAX) {
            return plan_failed(restore, err);
        }
    }
}

static enum ctl_exit read_and_restore(struct restore *restore, const char *argument,
                                      const char *from, const char *to)
{
    struct ctl *ctl = restore->ctl;

    restore->past = (struct subtree){.ctl = ctl, .top = from, .zxid = restore->moment.zxid};
    restore->today = (struct subtree){.ctl = ctl, .top = to, .marks_unrecorded = true};
    enum err err = subtree_read(&restore->past);
    if (err != ERR_OK) {
        return subtree_fail(&restore->past, err);
    }
    if (restore->past.count == 0) {
        return moment_end(ctl, argument, restore->moment.zxid, ERR_NO_NODE);
    }
    return compare_and_send(restore);
}

static enum ctl_exit run(struct restore *restore, const char *argument)
{
    struct ctl *ctl = restore->ctl;
    enum err err = ctl_path(ctl, argument, &restore->from);

    if (err != ERR_OK) {
        return ctl_fail(ctl, argument, err);
    }
    if (!ctl_open(ctl, restore->to, /* session */ !restore->is_dry_run) ||
        !moment_find(ctl, &restore->from, argument, &restore->moment)) {
        return CTL_FAILED;
    }
    return read_and_restore(restore, argument, (const char *)restore->from.data,
                            (const char *)ctl->path.data);
}

static void restore_done(struct restore *restore)
{
    plan_done(&restore->plan);
    subtree_done(&restore->past);
    subtree_done(&restore->today);
    buffer_done(&restore->from);
}

enum ctl_exit restore_past(struct ctl *ctl)
{
    struct restore restore = {
        .ctl = ctl, .to = ctl->argv[ctl->argc - 1], .is_dry_run = ctl->given['n']};

    if (!moment_parse(ctl, MOMENT_AT, &restore.moment)) {
        return CTL_USAGE;
    }
    enum ctl_exit code = run(&restore, ctl->argv[0]);
    restore_done(&restore);
    return code;
}

enum ctl_exit restore_past_path(struct ctl *ctl, struct restore_request *request)
{
    struct restore restore = {
        .ctl = ctl, .to = request->path, .moment.zxid = request->at_zxid, .request = request};
    enum ctl_exit code = read_and_restore(&restore, request->path, request->path, request->path);

    request->zxid = restore.zxid;
    restore_done(&restore);
    return code;
}

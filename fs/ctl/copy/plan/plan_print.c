/* SPDX-License-Identifier: Apache-2.0
 *
 * Tells the user what a plan changes, or why it has failed. See plan.h.
 */
#include <stdlib.h>
#include <string.h>

#include "fs/ctl/copy/plan/plan.h"

struct row {
    const char *path;
    bool is_dir;
    bool is_wanted;
    const char *why;
};

/* Orders the rows by path. For the same path, the removed node comes before the node that replaces it. */
static int compare_rows(const void *a, const void *b)
{
    const struct row *left = a;
    const struct row *right = b;
    int order = subtree_order(left->path, right->path);

    return order != 0 ? order : left->is_wanted - right->is_wanted;
}

/* Returns the sorted rows, which the caller frees. */
static struct row *make_rows(const struct plan *plan, size_t *out_count)
{
    struct row *rows = xcalloc(plan->count + 1, sizeof *rows);
    size_t count = 0;

    for (size_t i = 0; i < plan->count; i++) {
        const struct plan_node *node = &plan->nodes[i];
        bool is_wanted = node->wanted != SUBTREE_NONE;
        if (node->why.len != 0) {
            rows[count++] =
                (struct row){.path = plan_path(plan, i),
                             .is_dir = subtree_is_dir(is_wanted ? &plan->wanted->nodes[node->wanted]
                                                                : &plan->current->nodes[i]),
                             .is_wanted = is_wanted,
                             .why = (const char *)node->why.data};
        }
    }
    qsort(rows, count, sizeof *rows, compare_rows);
    *out_count = count;
    return rows;
}

/* Sets `out` to the escaped name of a row. The name is the row's path below the root of the subtree. If the root is a
 * directory, it is shown as "./". Any other root is shown by its own name. */
static void name_row(const struct plan *plan, const struct row *row, struct buffer *out)
{
    const char *name = row->path[0] != '\0' ? row->path + 1 : strrchr(plan->current->top, '/') + 1;

    name = row->path[0] == '\0' && row->is_dir ? "." : name;
    buffer_clear(out);
    buffer_printf(out, "%s%s", ctl_quote(name), row->is_dir ? "/" : "");
}

size_t plan_print(const struct plan *plan)
{
    size_t count = 0;
    AUTO_FREE struct row *rows = make_rows(plan, &count);
    AUTO(buffer_done) struct buffer name = {0};
    int width = 0;

    for (size_t i = 0; i < count; i++) {
        name_row(plan, &rows[i], &name);
        width = ctl_widen(width, name.len);
    }
    for (size_t i = 0; i < count; i++) {
        name_row(plan, &rows[i], &name);
        (void)printf("%-*.*s  %s\n", width, (int)name.len, (const char *)name.data, rows[i].why);
    }
    return count;
}

void plan_print_result(const struct plan *plan, uint64_t zxid)
{
    size_t count = plan_print(plan);

    if (plan->packed.len == 0) {
        (void)printf("Nothing %sdiffers.\n", count != 0 ? "else " : "");
    } else if (zxid == 0) {
        (void)printf("This is a dry run. Nothing was changed.\n");
    } else {
        (void)printf("Changed %s as zxid %" PRIu64 ".\n", ctl_quote(plan->current->top), zxid);
    }
}

json_t *plan_json(const struct plan *plan)
{
    size_t count = 0;
    AUTO_FREE struct row *rows = make_rows(plan, &count);
    AUTO(buffer_done) struct buffer path = {0};
    json_t *changes = json_array();

    for (size_t i = 0; i < count; i++) {
        subtree_join(plan->current->top, rows[i].path, &path);
        (void)json_array_append_new(
            changes, OBJECT(FIELD("path", path), FIELD("what", wire_text(rows[i].why))));
    }
    return changes;
}

/* ---- failures ---- */

static const char *cause_of(const struct plan *plan, enum err err)
{
    if (plan->uploaded_bytes > COPY_BYTES_MAX) {
        return "one transaction copies at most 3 GiB: take some subdirectories first";
    }
    if (err == ERR_TOO_BIG || err == ERR_TRANSACTION_FULL) {
        return "too many changes for one transaction: take some subdirectories first";
    }
    if (err == ERR_HISTORY_SMALL) {
        return plan->condition != NULL
                   ? "the history has no room for what would be removed or overwritten: raise "
                     "quorumctl history --bytes"
                   : "the history has no room for what would be removed or overwritten, so it "
                     "would lose "
                     "all earlier versions: raise quorumctl history --bytes, or use --force";
    }
    if (plan->err == ERR_NOT_EMPTY && plan->local == NULL) {
        return "is in the way of a restored node, and contains secrets or nodes that the history "
               "does not "
               "cover: move it away";
    }
    if (plan->err == ERR_NOT_EMPTY) {
        return plan->current->keeps_others
                   ? "is in the way, and is ephemeral or a directory: remove it, or use --delete"
                   : "is in the way, and is or contains secrets, an ephemeral node or a directory "
                     "with its "
                     "own history setting: move it away";
    }
    return plan_is_conflict(plan, err) ? "keeps changing: stop the program that writes it"
                                       : err_text(err);
}

enum ctl_exit plan_fail(const struct plan *plan, const char *argument, enum err err)
{
    const struct local_tree *local = plan->local;
    const struct ctl *ctl = plan->current->ctl;
    const char *why = cause_of(plan, err);
    AUTO(buffer_done) struct buffer path = {0};

    if (plan_is_overruled(err)) {
        return CTL_FAILED;
    }
    if (err == ERR_IO && local != NULL && local->why != NULL) {
        argument = (const char *)local->subtree.path.data;
        why = local->why;
    } else if (plan->failed != SUBTREE_NONE) {
        argument = subtree_join(plan->current->top, plan_path(plan, plan->failed), &path);
    } else if (why == err_text(err)) {
        return ctl_fail(ctl, argument, err); /* The outcome might be unknown. */
    }
    return ctl_fail_because(ctl, argument, err, "%s; nothing was %s", why,
                            local != NULL ? "changed" : "restored");
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * deploy --dry-run --diff: prints the changed lines.
 *
 * The output often ends up in a pipeline's log. So it has no line of a file that is private before or after the deploy, by
 * its own mode or by that of a directory above it.
 */
#include "fs/ctl/deploy/deploy_diff.h"

#include <string.h>
#include <sys/stat.h>

#include "fs/ctl/history/diff_lines.h"
#include "fs/ctl/restore/put_modes.h"

struct review {
    const struct plan *plan;
    bool is_in_private_dir; /* an ancestor of the deploy's path is private */
    struct buffer path;     /* absolute */
    struct buffer data[2];  /* the current and the new */
};

static bool has_private_ancestor(const struct subtree *today)
{
    for (size_t len = 1; len < strlen(today->top); len++) {
        Wire__Address *at = WIRE(Address, address, .path = wire_bytes(today->top, len));
        struct subtree_node dir = {.parent = SUBTREE_NONE};
        if (len != 1 && today->top[len] != '/') {
            continue;
        }
        /* A key for one directory cannot see the ancestors of that directory. */
        if (node_stat(today->ctl, at, &dir.attr) == ERR_OK &&
            (subtree_shown_mode(&dir) & S_IXOTH) == 0) {
            return true;
        }
    }
    return false;
}

static bool is_private(const struct subtree *subtree, const struct subtree_node *node)
{
    if (node == NULL) {
        return false;
    }
    for (size_t i = node->parent; i != SUBTREE_NONE; i = subtree->nodes[i].parent) {
        if ((subtree_shown_mode(&subtree->nodes[i]) & S_IXOTH) == 0) {
            return true;
        }
    }
    return node->target == NULL && (node->attr.mode & S_IROTH) == 0;
}

static bool has_data(const struct subtree_node *node)
{
    return node != NULL && (node->attr.data_bytes != 0 || node->target != NULL);
}

static enum err read_version(const struct plan *plan, struct subtree *subtree,
                             const struct subtree_node *node, struct buffer *out)
{
    buffer_clear(out);
    if (!has_data(node)) {
        return ERR_OK;
    }
    if (node->target != NULL) {
        return buffer_printf(out, "%s\n", node->target);
    }
    return subtree == plan->past && plan->local != NULL ? local_tree_data(plan->local, node, out)
                                                        : subtree_data(subtree, node, out);
}

static bool print_lines(struct review *review, const struct subtree_node *old,
                        const struct subtree_node *new)
{
    const struct plan *plan = review->plan;
    const char *path = (const char *)review->path.data;
    struct buffer *data = review->data;
    enum err err = read_version(plan, plan->today, old, &data[0]);

    if (err == ERR_OK) {
        err = read_version(plan, plan->past, new, &data[1]);
    }
    if (err != ERR_OK) {
        (void)plan_fail(plan, path, err);
        return false;
    }
    const struct diff_version versions[] = {
        {.path = old != NULL ? path : NULL, .when = "current", .data = &data[0]},
        {.path = new != NULL ? path : NULL, .when = "new", .data = &data[1]}};
    return ctl_is_equal(wire_bytes(data[0].data, data[0].len),
                        wire_bytes(data[1].data, data[1].len)) ||
           diff_lines_print(versions);
}

/* The plan has compared the data already, so this reads nothing. */
static bool stays(const struct plan *plan, const struct subtree_node *old,
                  const struct subtree_node *new)
{
    if (old == NULL) {
        return false;
    }
    const struct plan_node *node = &plan->nodes[old - plan->today->nodes];
    return old->is_unrecorded ||
           (new != NULL && node->past == (size_t)(new - plan->past->nodes) && node->why.len == 0);
}

static bool print_path(struct review *review, const char *path, const struct subtree_node *old,
                       const struct subtree_node *new)
{
    const struct plan *plan = review->plan;

    if (stays(plan, old, new) || (!has_data(old) && !has_data(new))) {
        return true;
    }
    if (ctl_end(plan->today->ctl, path, subtree_join(plan->today->top, path, &review->path)) !=
        CTL_OK) {
        return false;
    }
    if (review->is_in_private_dir || is_private(plan->today, old) || is_private(plan->past, new)) {
        (void)printf("%s is private, so its lines are not shown.\n", ESCAPED(review->path));
        return true;
    }
    return print_lines(review, old, new);
}

bool deploy_print_diff(const struct plan *plan, const char *const *privates)
{
    const struct subtree *today = plan->today;
    const struct subtree *wanted = plan->past;
    struct review review = {.plan = plan, .is_in_private_dir = has_private_ancestor(today)};
    const char *unmatched = put_modes_find_unmatched(wanted, privates);
    bool is_done = true;

    if (unmatched != NULL) {
        (void)printf("No lines are shown, because --private '%s' matches no file; correct or "
                     "remove it.\n",
                     ctl_quote(unmatched));
        return true;
    }
    for (size_t i = 0; is_done && i < wanted->count; i++) {
        const struct subtree_node *new = &wanted->nodes[i];
        size_t found = subtree_find(today, new->path);
        is_done = print_path(&review, new->path,
                             found != SUBTREE_NONE ? &today->nodes[found] : NULL, new);
    }
    for (size_t i = 0; is_done && i < today->count; i++) {
        const struct subtree_node *old = &today->nodes[i];
        is_done = subtree_find(wanted, old->path) != SUBTREE_NONE ||
                  print_path(&review, old->path, old, NULL);
    }
    (void)fflush(stdout);
    buffer_done(&review.path);
    buffer_done(&review.data[0]);
    buffer_done(&review.data[1]);
    return is_done;
}

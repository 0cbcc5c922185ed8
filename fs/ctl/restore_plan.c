/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the changes of names for a restore. See restore_plan.h. The transaction has these steps:
 *
 *   1. Remove the nodes that are not needed, so that they leave room in a quota.
 *   2. Put each past name in place, parents first. So a directory never moves into itself. A node that is in the way
 *      gets a temporary name in its directory.
 *   3. Remove the directories that step 2 has emptied.
 *   4. Restore contents, children first. So a directory loses write permission only after all changes in it.
 */
#include "fs/ctl/restore_plan.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/text.h"

#define CHANGES_DIR (S_IWUSR | S_IXUSR)

static const char *name_of(const struct plan *plan, const struct subtree_node *node)
{
    return strrchr(node->parent == SUBTREE_NONE ? plan->today->top : node->path, '/') + 1;
}

static void make_model(struct plan *plan)
{
    plan->count = plan->today->count;
    for (size_t i = 0; i < plan->count; i++) {
        const struct subtree_node *node = &plan->today->nodes[i];
        plan->nodes[i] = (struct plan_node){.parent = node->parent,
                                            .name = name_of(plan, node),
                                            .past = SUBTREE_NONE,
                                            .mode = node->attr.mode,
                                            .uid = node->attr.uid,
                                            .gid = node->attr.gid,
                                            .passes_acl = node->attr.has_xattrs};
    }
    for (size_t i = 0; i < plan->past->count; i++) {
        plan->node_of[i] = plan->matches[i].today;
        if (plan->node_of[i] != SUBTREE_NONE) {
            plan->nodes[plan->node_of[i]].past = i;
        }
    }
}

/* ---- removals ---- */

/* Marks the nodes that are needed or pastless, and the directories above them. */
static void mark_kept(struct plan *plan)
{
    struct plan_node *nodes = plan->nodes;

    for (size_t i = 0; i < plan->count; i++) {
        nodes[i].is_kept = false;
    }
    for (size_t i = 0; i < plan->count; i++) {
        if (nodes[i].past == SUBTREE_NONE && !plan->today->nodes[i].is_pastless) {
            continue;
        }
        for (size_t at = i; at != SUBTREE_NONE && !nodes[at].is_kept; at = nodes[at].parent) {
            nodes[at].is_kept = true;
        }
    }
}

/* Removes the unneeded nodes, children first. They are never moved to another directory, so today's order is still
 * valid. */
static void remove_unneeded(struct plan *plan)
{
    mark_kept(plan);
    for (size_t i = plan->today->count; plan->err == ERR_OK && i-- > 0;) {
        struct plan_node *node = &plan->nodes[i];
        if (node->is_kept || node->is_removed) {
            continue;
        }
        plan_unlock(plan, node->parent, CHANGES_DIR);
        plan_guard(plan, i);
        plan_add(plan, i,
                 PLAN_PART(REMOVE, remove,
                           WIRE(RemoveOp, remove_op, .at = PLAN_AT(plan, i, 0), .if_version = true,
                                .version = plan->today->nodes[i].attr.version)));
        node->is_removed = true;
    }
}

/* Tells the user what happens to a node that did not exist in the past. If a directory stays, this undoes any change of
 * its mode by plan_unlock. */
static void finish_unneeded(struct plan *plan, size_t index)
{
    const struct plan_node *node = &plan->nodes[index];
    const struct subtree_node *today = &plan->today->nodes[index];

    if (node->is_removed) {
        plan_tell(plan, index, "removed");
        return;
    }
    if (node->name == NULL) {
        (void)plan_check(plan, index, ERR_NOT_EMPTY);
    }
    if (node->mode != today->attr.mode) {
        plan_add(plan, index,
                 PLAN_PART(SETATTR, setattr,
                           WIRE(SetattrOp, setattr_op, .at = PLAN_AT(plan, index, 0),
                                .set_mode = true, .mode = today->attr.mode)));
    }
    if (!today->is_pastless) {
        plan_tell(plan, index, "stays: it contains nodes that have no past");
    }
}

/* ---- names ---- */

static void move(struct plan *plan, size_t index, size_t parent, const char *name)
{
    struct plan_node *node = &plan->nodes[index];

    plan_unlock(plan, node->parent, CHANGES_DIR);
    plan_unlock(plan, parent, CHANGES_DIR);
    if (parent != node->parent && subtree_is_dir(&plan->today->nodes[index])) {
        plan_unlock(plan, index, S_IWUSR); /* Moving a directory changes its "..". */
    }
    plan_guard(plan, index);
    Wire__Address *from = PLAN_AT(plan, index, 0);
    node->parent = parent;
    node->name = name;
    plan_add(plan, index,
             PLAN_PART(RENAME, rename,
                       WIRE(RenameOp, rename_op, .from = from, .to = PLAN_AT(plan, index, 1),
                            .no_replace = true)));
}

/* Finds the node that currently has the past name in the directory `parent`. Only an existing node that the plan has
 * not moved can have it. */
static size_t find_occupant(struct plan *plan, size_t past, size_t parent)
{
    const struct subtree_node *wanted = &plan->past->nodes[past];
    size_t found = plan->today->count != 0 ? 0 : SUBTREE_NONE;

    if (past != 0) {
        (void)plan_check(plan, parent, restore_match_child(plan->today, parent, wanted, &found));
    }
    if (found == SUBTREE_NONE) {
        return found;
    }
    const struct plan_node *node = &plan->nodes[found];
    bool is_there = !node->is_removed && node->parent == parent && node->name != NULL &&
                    strcmp(node->name, name_of(plan, wanted)) == 0;
    return is_there ? found : SUBTREE_NONE;
}

static void tell_with_path(struct plan *plan, size_t node, const char *what, const char *path)
{
    struct buffer text = {0};

    if (plan_check(plan, node,
                   text_escape(&text, path + 1, strlen(path + 1), /* blanks too */ false))) {
        plan_tell(plan, node, "%s %.*s", what, (int)text.len, (const char *)text.data);
    }
    buffer_done(&text);
}

static void add_name(struct plan *plan, size_t past, size_t parent)
{
    size_t first = plan->matches[past].first;
    size_t index = plan->count++;

    plan->node_of[past] = index;
    plan->nodes[index] = (struct plan_node){
        .parent = parent, .name = name_of(plan, &plan->past->nodes[past]), .past = past};
    plan_unlock(plan, parent, CHANGES_DIR);
    if (first == past) {
        plan_create(plan, index);
        return;
    }
    plan_add(plan, index,
             PLAN_PART(LINK, link,
                       WIRE(LinkOp, link_op, .at = PLAN_AT(plan, plan->node_of[first], 0),
                            .to = PLAN_AT(plan, index, 1))));
    tell_with_path(plan, index, "hard link to", plan->past->nodes[first].path);
}

static void place(struct plan *plan, size_t past)
{
    const struct subtree_node *wanted = &plan->past->nodes[past];
    size_t parent = past != 0 ? plan->node_of[wanted->parent] : SUBTREE_NONE;
    size_t node = plan->node_of[past];

    if (past != 0 && parent == SUBTREE_NONE) {
        return; /* The directory is skipped. */
    }
    size_t occupant = find_occupant(plan, past, parent);
    if (plan->matches[past].is_skipped) {
        plan_tell(plan, occupant, "stays: %s",
                  plan->today->nodes[occupant].attr.owner != 0 ? "it is ephemeral now"
                                                               : "it has no past in this history");
        return;
    }
    if (occupant != SUBTREE_NONE && occupant != node) {
        move(plan, occupant, parent, NULL);
    }
    if (node == SUBTREE_NONE) {
        add_name(plan, past, parent);
    } else if (node != occupant) {
        move(plan, node, parent, name_of(plan, wanted));
        tell_with_path(plan, node, "renamed back from", plan->today->nodes[node].path);
    }
}

/* ---- the plan ---- */

static void add_parts(struct plan *plan)
{
    remove_unneeded(plan);
    for (size_t i = 0; plan->err == ERR_OK && i < plan->past->count; i++) {
        place(plan, i);
    }
    remove_unneeded(plan);
    for (size_t i = plan->today->count; plan->err == ERR_OK && i-- > 0;) {
        if (plan->nodes[i].past == SUBTREE_NONE) {
            finish_unneeded(plan, i);
        }
    }
    for (size_t i = plan->past->count; plan->err == ERR_OK && i-- > 0;) {
        if (plan->matches[i].first == i) {
            plan_content(plan, plan->node_of[i]);
        }
    }
}

enum err plan_make(struct plan *plan)
{
    plan->failed = SUBTREE_NONE;
    plan->matches = calloc(plan->past->count, sizeof *plan->matches);
    plan->node_of = calloc(plan->past->count, sizeof *plan->node_of);
    plan->nodes = calloc(plan->past->count + plan->today->count, sizeof *plan->nodes);
    if (plan->matches == NULL || plan->node_of == NULL || plan->nodes == NULL) {
        return ERR_MEMORY;
    }
    plan->err = restore_match(plan->past, plan->today, &plan->user, plan->matches);
    if (plan->err == ERR_OK) {
        make_model(plan);
        add_parts(plan);
    }
    return plan->err;
}

void plan_done(struct plan *plan)
{
    for (size_t i = 0; i < plan->count; i++) {
        buffer_done(&plan->nodes[i].why);
    }
    free(plan->matches);
    free(plan->node_of);
    free(plan->nodes);
    buffer_done(&plan->packed);
    buffer_done(&plan->subjects);
    buffer_done(&plan->paths[0]);
    buffer_done(&plan->paths[1]);
    *plan = (struct plan){0};
}

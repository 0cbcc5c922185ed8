/* SPDX-License-Identifier: Apache-2.0
 *
 * Plans the creates, renames and removes. See plan.h. The transaction has these steps:
 *
 *   1. Remove the nodes that are not needed. This comes first in order to free room in a quota.
 *   2. Put each wanted name in place. Parents come first, so that a directory never moves into itself. If another node
 *      occupies the name, that node gets a temporary name in its directory. But `put` renames a new file over a replaced
 *      one, so that the new file inherits what ZooKeeper clients see of it. A switched symlink is renamed over the old
 *      node too, as `ln -sfn` does, so that watchers never hear that the name is gone. Any other file is exchanged
 *      with the file that has its name, which ZooKeeper clients see as an edit. Unlike a rename, an exchange passes no
 *      permissions on.
 *   3. Remove the files that step 2 has displaced, and the directories that it has emptied.
 *   4. Restore contents. Children come first, so that a directory loses write permission only after all changes in it.
 */
#include "fs/ctl/copy/plan/plan.h"

#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"

#define DIR_WRITE_BITS (S_IWUSR | S_IXUSR)
#define TEMPORARY_NAME ".quorumctl-restore-%zu"

/* ---- the model ---- */

bool plan_check(struct plan *plan, size_t node, enum err err)
{
    if (plan->err == ERR_OK && err != ERR_OK) {
        plan->err = err;
        plan->failed = node;
    }
    return plan->err == ERR_OK;
}

void plan_add(struct plan *plan, size_t node, Wire__Part *part)
{
    if (plan->err != ERR_OK) {
        return;
    }
    (void)plan_check(plan, node, node_pack_part(part, &plan->packed));
    buffer_append_be64(&plan->subjects, node);
    if (plan->subjects.len / 8 > MULTI_PARTS_LIMIT) {
        (void)plan_check(plan, SUBTREE_NONE, ERR_TOO_BIG);
    }
}

/* Puts a slash and a name before the text. */
static void prepend(struct buffer *path, const char *name, size_t len)
{
    (void)buffer_reserve(path, len + 1);
    memmove(path->data + len + 1, path->data, path->len);
    path->data[0] = '/';
    memcpy(path->data + 1, name, len);
    path->len += len + 1;
}

ProtobufCBinaryData plan_at(struct plan *plan, size_t node, size_t slot)
{
    struct buffer *path = &plan->paths[slot];
    const char *top = plan->current->top;
    size_t above_len = (size_t)(strrchr(top, '/') - top);

    buffer_clear(path);
    for (size_t at = node; at != SUBTREE_NONE; at = plan->nodes[at].parent) {
        const char *name = plan->nodes[at].name;
        char temporary[48];
        if (name == NULL) {
            (void)snprintf(temporary, sizeof temporary, TEMPORARY_NAME, plan->nodes[at].temporary);
            name = temporary;
        }
        if (name[0] != '\0' || at == node) { /* Only the root has an empty name. */
            prepend(path, name, strlen(name));
        }
    }
    if (above_len != 0) {
        prepend(path, top + 1, above_len - 1);
    }
    return wire_bytes(path->data, path->len);
}

void plan_describe(struct plan *plan, size_t node, const char *format, ...)
{
    struct buffer *why = &plan->nodes[node].why;
    va_list arguments;

    va_start(arguments, format);
    AUTO_FREE char *text = xvprintf(format, arguments);
    va_end(arguments);
    if (plan->err == ERR_OK) {
        buffer_printf(why, "%s%s", why->len != 0 ? ", " : "", text);
    }
}

void plan_permit(struct plan *plan, size_t node, uint32_t bits)
{
    if (node == SUBTREE_NONE || plan->user.is_root) {
        return;
    }
    struct plan_node *model = &plan->nodes[node];
    if (model->uid == plan->user.uid && (model->mode & bits) != bits) {
        model->mode |= bits;
        plan_add(plan, node,
                 PART(SETATTR, Setattr, setattr, .at = PLAN_AT(plan, node, 0), .set_mode = true,
                      .mode = model->mode));
    }
}

const char *plan_path(const struct plan *plan, size_t node)
{
    size_t wanted_index = plan->nodes[node].wanted;

    return wanted_index != SUBTREE_NONE ? plan->wanted->nodes[wanted_index].path
                                        : plan->current->nodes[node].path;
}

/* Adds a check of an existing node. The transaction fails if the node's inode number is gone or its data version has
 * changed. */
static void guard(struct plan *plan, size_t node)
{
    const Wire__Attr *attr = &plan->current->nodes[node].attr;

    if (plan->nodes[node].is_exchanged) {
        return;
    }
    plan_add(plan, node,
             PART(CHECK, Check, check, .at = AT_INO(attr->ino), .if_version = true,
                  .version = attr->version));
}

static const char *name_of(const struct plan *plan, const struct subtree_node *node)
{
    return strrchr(node->parent == SUBTREE_NONE ? plan->current->top : node->path, '/') + 1;
}

static void make_model(struct plan *plan)
{
    plan->count = plan->current->count;
    for (size_t i = 0; i < plan->count; i++) {
        const struct subtree_node *node = &plan->current->nodes[i];
        plan->nodes[i] = (struct plan_node){.parent = node->parent,
                                            .name = name_of(plan, node),
                                            .temporary = i,
                                            .origin = i,
                                            .tenant = i,
                                            .wanted = SUBTREE_NONE,
                                            .mode = node->attr.mode,
                                            .uid = node->attr.uid,
                                            .gid = node->attr.gid,
                                            .passes_acl = node->attr.has_xattrs};
    }
    for (size_t i = 0; i < plan->wanted->count; i++) {
        plan->node_of[i] = plan->matches[i].current;
        if (plan->node_of[i] != SUBTREE_NONE) {
            plan->nodes[plan->node_of[i]].wanted = i;
        }
    }
}

/* ---- removals ---- */

static bool is_file_or_link(const struct subtree_node *node)
{
    return node->attr.kind == WIRE__KIND__KIND_FILE || node->attr.kind == WIRE__KIND__KIND_SYMLINK;
}

/* Marks the unneeded nodes whose name goes to a new node, if one of the two is a symlink. */
static void mark_switched(struct plan *plan)
{
    for (size_t i = 0; !plan->removes_first && i < plan->wanted->count; i++) {
        const struct subtree_node *wanted = &plan->wanted->nodes[i];
        const struct plan_match *match = &plan->matches[i];
        bool is_new = match->current == SUBTREE_NONE && match->first == i && !match->is_skipped;
        size_t found = is_new ? subtree_find(plan->current, wanted->path) : SUBTREE_NONE;
        if (found == SUBTREE_NONE || plan->nodes[found].wanted != SUBTREE_NONE) {
            continue;
        }
        const struct subtree_node *old = &plan->current->nodes[found];
        plan->nodes[found].is_switched = !old->is_unrecorded && is_file_or_link(wanted) &&
                                         is_file_or_link(old) &&
                                         (wanted->attr.kind == WIRE__KIND__KIND_SYMLINK ||
                                          old->attr.kind == WIRE__KIND__KIND_SYMLINK) &&
                                         (i == 0 || plan->node_of[wanted->parent] == old->parent);
    }
}

static bool makes_edits(const struct plan *plan)
{
    return !plan->removes_first;
}

/* Marks the names that go from one file to another. */
static void mark_edited(struct plan *plan)
{
    for (size_t i = 0; makes_edits(plan) && i < plan->wanted->count; i++) {
        const struct subtree_node *wanted = &plan->wanted->nodes[i];
        size_t found = subtree_find(plan->current, wanted->path);
        if (found == SUBTREE_NONE || found == plan->node_of[i] || plan->matches[i].is_skipped) {
            continue;
        }
        const struct subtree_node *old = &plan->current->nodes[found];
        plan->nodes[found].awaits_edit = plan_match_is_edit(wanted, old) &&
                                         (i == 0 || plan->node_of[wanted->parent] == old->parent);
    }
}

/* True if the plan has yet to rename a new node over this current node. */
static bool awaits_successor(const struct plan *plan, size_t index)
{
    return ((plan->local != NULL && plan->current->nodes[index].is_replaced) ||
            plan->nodes[index].is_switched) &&
           !plan->nodes[index].is_removed;
}

/* Marks the nodes that are still needed or are unrecorded, and the directories above them. */
static void mark_kept(struct plan *plan)
{
    struct plan_node *nodes = plan->nodes;

    for (size_t i = 0; i < plan->count; i++) {
        nodes[i].is_kept = false;
    }
    for (size_t i = 0; i < plan->count; i++) {
        if (nodes[i].wanted == SUBTREE_NONE && !plan->current->nodes[i].is_unrecorded &&
            !awaits_successor(plan, i) && !nodes[i].awaits_edit) {
            continue;
        }
        for (size_t at = i; at != SUBTREE_NONE && !nodes[at].is_kept; at = nodes[at].parent) {
            nodes[at].is_kept = true;
        }
    }
}

static void remove_unless_kept(struct plan *plan, size_t index)
{
    struct plan_node *node = &plan->nodes[index];
    const Wire__Attr *attr = &plan->current->nodes[index].attr;

    if (node->is_kept || node->is_removed) {
        return;
    }
    plan_permit(plan, node->parent, DIR_WRITE_BITS);
    guard(plan, index);
    plan_add(plan, index,
             PART(REMOVE, Remove, remove, .at = PLAN_AT(plan, index, 0),
                  .if_version = !node->is_exchanged, .version = attr->version));
    node->is_removed = true;
    plan->lost_bytes += attr->links <= 1 ? attr->data_bytes : 0;
}

/* Removes the unneeded nodes, children first. Walking plan->current backwards gives that order, because only an exchange
 * moves an unneeded node to another directory. */
static void remove_unneeded(struct plan *plan)
{
    mark_kept(plan);
    for (size_t i = 0; plan->err == ERR_OK && i < plan->current->count; i++) {
        if (plan->nodes[i].is_exchanged) {
            remove_unless_kept(plan, i);
        }
    }
    for (size_t i = plan->current->count; plan->err == ERR_OK && i-- > 0;) {
        remove_unless_kept(plan, i);
    }
}

static bool holds_secrets(const struct plan *plan, size_t dir)
{
    const struct subtree *current = plan->current;

    for (size_t i = dir + 1; i < current->count && current->nodes[i].parent >= dir; i++) {
        if (current->nodes[i].is_kept_secrets) {
            return true;
        }
    }
    return false;
}

/* Gives a current node the mode that it had before plan_permit. */
static void undo_permit(struct plan *plan, size_t index)
{
    uint32_t mode = plan->current->nodes[index].attr.mode;

    if (plan->nodes[index].mode != mode) {
        plan_add(plan, index,
                 PART(SETATTR, Setattr, setattr, .at = PLAN_AT(plan, index, 0), .set_mode = true,
                      .mode = mode));
    }
}

/* Handles a current node that the plan does not reuse, and describes the outcome for the user. Normally the node has
 * been removed. A directory stays if it contains unrecorded nodes, and any mode change by plan_permit is then undone.
 * The plan fails with ERR_NOT_EMPTY if a wanted node needs the name of a directory that stays. */
static void finish_unneeded(struct plan *plan, size_t index)
{
    const struct plan_node *node = &plan->nodes[index];
    const struct subtree_node *current = &plan->current->nodes[index];

    if (node->is_removed) {
        plan_describe(plan, index, "removed");
        return;
    }
    if (node->name == NULL) {
        (void)plan_check(plan, index, ERR_NOT_EMPTY);
    }
    undo_permit(plan, index);
    if (holds_secrets(plan, index)) {
        plan_describe(plan, index, "stays: it contains secrets");
    } else if (!current->is_unrecorded) {
        plan_describe(plan, index, "stays: it contains nodes that %sthe history does not cover",
                      subtree_has_excludes(plan->current) ? "are excluded, or that " : "");
    } else if (plan->local != NULL && !plan->current->keeps_others && current->attr.owner == 0 &&
               subtree_is_dir(current) && !subtree_excludes(plan->current, current->path, true)) {
        plan_describe(plan, index, "stays: it has its own history setting");
    }
}

/* ---- names ---- */

static void move(struct plan *plan, size_t index, size_t parent, const char *name)
{
    struct plan_node *node = &plan->nodes[index];

    plan_permit(plan, node->parent, DIR_WRITE_BITS);
    plan_permit(plan, parent, DIR_WRITE_BITS);
    if (parent != node->parent && subtree_is_dir(&plan->current->nodes[index])) {
        plan_permit(plan, index, S_IWUSR); /* Moving a directory changes its "..". */
    }
    guard(plan, index);
    Wire__Address *from = PLAN_AT(plan, index, 0);
    node->parent = parent;
    node->name = name;
    node->origin = SUBTREE_NONE;
    plan_add(plan, index,
             PART(RENAME, Rename, rename, .from = from, .to = PLAN_AT(plan, index, 1),
                  .no_replace = true));
}

/* Checks the version of a file for the last time, because an exchange raises it under all of the file's names. */
static void guard_exchanged(struct plan *plan, size_t index)
{
    const struct subtree *current = plan->current;

    if (index >= current->count) { /* A new name can be a link to a current file. */
        index = plan->node_of[plan->matches[plan->nodes[index].wanted].first];
    }
    if (index >= current->count || plan->nodes[index].is_exchanged) {
        return;
    }
    guard(plan, index);
    plan->nodes[index].is_exchanged = true;
    for (size_t i = 0; current->nodes[index].attr.links > 1 && i < current->count; i++) {
        if (current->nodes[i].attr.ino == current->nodes[index].attr.ino) {
            plan->nodes[i].is_exchanged = true;
        }
    }
}

/* Gives the node `index` the place that `from` describes. */
static void take_place(struct plan *plan, size_t index, const struct plan_node *from)
{
    struct plan_node *node = &plan->nodes[index];

    node->parent = from->parent;
    node->name = from->name;
    node->temporary = from->temporary;
    node->origin = from->origin;
    if (from->origin != SUBTREE_NONE) {
        plan->nodes[from->origin].tenant = index;
    }
}

static void exchange(struct plan *plan, size_t index, size_t occupant)
{
    const struct plan_node from = plan->nodes[index];
    const struct plan_node to = plan->nodes[occupant];

    plan_permit(plan, from.parent, DIR_WRITE_BITS);
    plan_permit(plan, to.parent, DIR_WRITE_BITS);
    guard_exchanged(plan, index);
    guard_exchanged(plan, occupant);
    plan_add(plan, index,
             PART(RENAME, Rename, rename, .from = PLAN_AT(plan, index, 0),
                  .to = PLAN_AT(plan, occupant, 1), .exchange = true));
    take_place(plan, index, &to);
    take_place(plan, occupant, &from);
}

/* True if the node has a name that must not become free. */
static bool holds_edited_name(const struct plan *plan, size_t index)
{
    size_t origin = index != SUBTREE_NONE ? plan->nodes[index].origin : SUBTREE_NONE;

    return origin != SUBTREE_NONE && plan->nodes[origin].awaits_edit;
}

/* Returns the node that occupies the name of the node `wanted_index` in the directory `parent`, or SUBTREE_NONE. That is
 * the node that had this name before the plan, or one that was exchanged for it, unless the plan has moved or removed it. */
static size_t find_occupant(const struct plan *plan, size_t wanted_index, size_t parent)
{
    const struct subtree_node *wanted = &plan->wanted->nodes[wanted_index];
    size_t found = plan->current->count != 0 ? 0 : SUBTREE_NONE;

    if (wanted_index != 0) {
        found = plan_match_child(plan->current, parent, wanted);
    }
    if (found == SUBTREE_NONE) {
        return found;
    }
    found = plan->nodes[found].tenant;
    const struct plan_node *node = &plan->nodes[found];
    bool is_there = !node->is_removed && node->parent == parent && node->name != NULL &&
                    strcmp(node->name, name_of(plan, wanted)) == 0;
    return is_there ? found : SUBTREE_NONE;
}

/* Returns the node's escaped path without the first slash. The node must not be the top node. */
static const char *relative(const struct subtree_node *node)
{
    return ctl_escape(node->path + 1, strlen(node->path + 1));
}

/* True if the wanted node still exists, and only needs this name again. A quota can forbid that, so the second plan makes a
 * copy. So does a user who might not be allowed to link another user's file. */
static bool joins_other_name(const struct plan *plan, size_t wanted_index)
{
    const struct subtree_node *wanted = &plan->wanted->nodes[wanted_index];

    return wanted->has_other_name && !plan->removes_first &&
           (plan->user.is_root || wanted->attr.uid == plan->user.uid);
}

/* Creates a wanted node, or a link to it. `name` is NULL for a temporary name. */
static void add_name(struct plan *plan, size_t wanted_index, size_t parent, const char *name)
{
    size_t first = plan->matches[wanted_index].first;
    size_t index = plan->count++;

    plan->node_of[wanted_index] = index;
    plan->nodes[index] = (struct plan_node){.parent = parent,
                                            .name = name,
                                            .temporary = index,
                                            .origin = SUBTREE_NONE,
                                            .wanted = wanted_index};
    plan_permit(plan, parent, DIR_WRITE_BITS);
    if (joins_other_name(plan, first)) {
        plan_add(plan, index,
                 PART(LINK, Link, link, .at = AT_INO(plan->wanted->nodes[first].attr.ino),
                      .to = PLAN_AT(plan, index, 1)));
        plan_describe(plan, index, "hard link to a name that has stayed");
        return;
    }
    if (first == wanted_index) {
        plan_create(plan, index);
        return;
    }
    plan_add(plan, index,
             PART(LINK, Link, link, .at = PLAN_AT(plan, plan->node_of[first], 0),
                  .to = PLAN_AT(plan, index, 1)));
    plan_describe(plan, index, "hard link to %s", relative(&plan->wanted->nodes[first]));
}

/* Creates the node `wanted_index` under a temporary name, and renames it over the current node `old`. */
static void replace(struct plan *plan, size_t wanted_index, size_t old)
{
    const struct subtree_node *current = &plan->current->nodes[old];
    size_t index = plan->count++;

    plan->node_of[wanted_index] = index;
    plan->nodes[index] =
        (struct plan_node){.parent = plan->nodes[old].parent,
                           .temporary = index,
                           .origin = SUBTREE_NONE,
                           .wanted = wanted_index,
                           .replaced = plan->nodes[old].is_switched ? NULL : current};
    plan_permit(plan, plan->nodes[old].parent, DIR_WRITE_BITS);
    guard(plan, old);
    plan_create(plan, index);
    plan_add(
        plan, index,
        PART(RENAME, Rename, rename, .from = PLAN_AT(plan, index, 0), .to = PLAN_AT(plan, old, 1)));
    plan->nodes[index].name = plan->nodes[old].name;
    plan->nodes[index].is_mode_uncertain = true;
    plan->nodes[old].is_removed = true;
    plan->lost_bytes += current->attr.links <= 1 ? current->attr.data_bytes : 0;
}

/* Puts a file in the place of the file `occupant`. */
static void edit(struct plan *plan, size_t wanted_index, size_t occupant)
{
    size_t node = plan->node_of[wanted_index];

    plan->nodes[plan->nodes[occupant].origin].awaits_edit = false;
    if (awaits_successor(plan, occupant)) {
        replace(plan, wanted_index, occupant);
        return;
    }
    if (node == SUBTREE_NONE) {
        add_name(plan, wanted_index, plan->nodes[occupant].parent, NULL);
    } else {
        plan_describe(plan, node, "renamed back from %s", relative(&plan->current->nodes[node]));
    }
    if (node != occupant) {
        exchange(plan, plan->node_of[wanted_index], occupant);
    }
}

/* Returns false if the node must first leave its name to another file. */
static bool place(struct plan *plan, size_t wanted_index)
{
    const struct subtree_node *wanted = &plan->wanted->nodes[wanted_index];
    size_t parent = wanted_index != 0 ? plan->node_of[wanted->parent] : SUBTREE_NONE;
    size_t node = plan->node_of[wanted_index];

    if (wanted_index != 0 && parent == SUBTREE_NONE) {
        return true; /* The parent directory is not restored, so skip this name too. */
    }
    size_t occupant = find_occupant(plan, wanted_index, parent);
    if (plan->matches[wanted_index].is_skipped && plan->local != NULL) {
        (void)plan_check(plan, occupant, ERR_NOT_EMPTY);
        return true;
    }
    if (plan->matches[wanted_index].is_skipped && plan->current->nodes[occupant].is_kept_secrets) {
        return true;
    }
    if (plan->matches[wanted_index].is_skipped) {
        plan_describe(plan, occupant, "stays: %s",
                      plan->current->nodes[occupant].attr.owner != 0
                          ? "it is ephemeral now"
                          : "this history does not cover it");
        return true;
    }
    if (holds_edited_name(plan, occupant) ||
        (occupant != SUBTREE_NONE && awaits_successor(plan, occupant))) {
        edit(plan, wanted_index, occupant);
        return true;
    }
    if (holds_edited_name(plan, node)) {
        return false;
    }
    if (occupant != SUBTREE_NONE && occupant != node) {
        move(plan, occupant, parent, NULL);
    }
    if (parent != SUBTREE_NONE && (node == SUBTREE_NONE || node != occupant)) {
        plan->nodes[parent].gets_children = true;
    }
    if (node == SUBTREE_NONE) {
        add_name(plan, wanted_index, parent, name_of(plan, wanted));
    } else if (node != occupant) {
        move(plan, node, parent, name_of(plan, wanted));
        plan_describe(plan, node, "renamed back from %s", relative(&plan->current->nodes[node]));
    }
    return true;
}

static void place_all(struct plan *plan)
{
    AUTO(buffer_done) struct buffer later = {0};

    for (size_t i = 0; plan->err == ERR_OK && i < plan->wanted->count; i++) {
        if (!place(plan, i)) {
            buffer_append_be64(&later, i);
        }
    }
    for (size_t at = 0; plan->err == ERR_OK && at < later.len; at += 8) {
        CHECK(place(plan, get_be64(later.data + at)));
    }
}

/* ---- the plan ---- */

static void expect_contents(struct plan *plan)
{
    for (size_t i = 0; plan->err == ERR_OK && i < plan->wanted->count; i++) {
        if (plan->matches[i].first == i && !joins_other_name(plan, i)) {
            plan_expect_content(plan, plan->node_of[i]);
        }
    }
}

static void add_parts(struct plan *plan)
{
    plan_match(plan->wanted, plan->current, &plan->user, makes_edits(plan), plan->matches);
    make_model(plan);
    mark_switched(plan);
    mark_edited(plan);
    remove_unneeded(plan);
    place_all(plan);
    remove_unneeded(plan);
    for (size_t i = plan->current->count; plan->err == ERR_OK && i-- > 0;) {
        if (plan->nodes[i].wanted == SUBTREE_NONE) {
            finish_unneeded(plan, i);
        }
    }
    expect_contents(plan);
    for (size_t i = plan->wanted->count; plan->err == ERR_OK && i-- > 0;) {
        if (plan->matches[i].first == i) {
            plan_content(plan, plan->node_of[i]);
        }
    }
}

static void add_missing_parts(struct plan *plan)
{
    plan_match_missing(plan->wanted, plan->current, plan->matches);
    make_model(plan);
    for (size_t i = 0; plan->err == ERR_OK && i < plan->wanted->count; i++) {
        const struct subtree_node *wanted = &plan->wanted->nodes[i];
        size_t parent = i != 0 ? plan->node_of[wanted->parent] : SUBTREE_NONE;
        if (plan->matches[i].first != SUBTREE_NONE) {
            add_name(plan, i, parent, name_of(plan, wanted));
        } else if (plan->matches[i].is_skipped && wanted->attr.children != 0 &&
                   (i == 0 || parent != SUBTREE_NONE)) {
            plan_describe(plan, subtree_find(plan->current, wanted->path),
                          "stays, and is in the way of a directory");
        }
    }
    expect_contents(plan);
    for (size_t i = plan->wanted->count; plan->err == ERR_OK && i-- > 0;) {
        if (plan->matches[i].first == i && !joins_other_name(plan, i)) {
            plan_content(plan, plan->node_of[i]);
            plan_times(plan, plan->node_of[i]);
        }
    }
    for (size_t i = plan->current->count; plan->err == ERR_OK && i-- > 0;) {
        const struct subtree_node *current = &plan->current->nodes[i];
        undo_permit(plan, i);
        if (current->is_unrecorded && current->attr.owner == 0 && plan->nodes[i].why.len == 0) {
            plan_describe(plan, i, "not searched: it has its own history setting");
        }
    }
}

/* True if the transaction of a `put` must check that this current node has not changed at all. A directory matters only
 * if its other names are to be removed. */
static bool must_stay_unchanged(const struct plan *plan, size_t index)
{
    return (plan->nodes[index].wanted != SUBTREE_NONE || plan->current->nodes[index].is_replaced) &&
           !(plan->current->keeps_others && subtree_is_dir(&plan->current->nodes[index]));
}

/* Begins the transaction with plan->condition. For a `put`, checks of the nodes that it keeps follow, if they fit.
 * Otherwise two puts at once could leave a mixture, because each changes only what differed when it read the subtree. */
static void prepend_checks(struct plan *plan)
{
    AUTO(buffer_done) struct buffer packed = plan->packed;
    AUTO(buffer_done) struct buffer subjects = plan->subjects;
    bool guards_kept =
        plan->local != NULL && plan->current->count + subjects.len / 8 < MULTI_PARTS_LIMIT;

    plan->packed = (struct buffer){0};
    plan->subjects = (struct buffer){0};
    if (plan->condition != NULL) {
        plan_add(plan, SUBTREE_NONE,
                 WIRE(Part, part, .body_case = WIRE__PART__BODY_CHECK, .check = plan->condition));
    }
    for (size_t i = 0; guards_kept && i < plan->current->count; i++) {
        const Wire__Attr *attr = &plan->current->nodes[i].attr;
        if (must_stay_unchanged(plan, i)) {
            plan_add(plan, i,
                     PART(CHECK, Check, check, .at = AT_INO(attr->ino), .azxid = attr->azxid));
        }
    }
    buffer_append(&plan->packed, packed.data, packed.len);
    buffer_append(&plan->subjects, subjects.data, subjects.len);
}

enum err plan_make(struct plan *plan)
{
    plan->failed = SUBTREE_NONE;
    plan->matches = xcalloc(plan->wanted->count + 1, sizeof *plan->matches);
    plan->node_of = xcalloc(plan->wanted->count + 1, sizeof *plan->node_of);
    plan->nodes = xcalloc(plan->wanted->count + plan->current->count + 1, sizeof *plan->nodes);
    if (plan->only_missing) {
        add_missing_parts(plan);
    } else {
        add_parts(plan);
    }
    if (plan->err == ERR_OK && plan->packed.len != 0) {
        prepend_checks(plan);
    }
    return plan->err;
}

enum err plan_make_smaller(struct plan *plan, enum err err)
{
    const struct plan empty = {.wanted = plan->wanted,
                               .current = plan->current,
                               .local = plan->local,
                               .condition = plan->condition,
                               .only_missing = plan->only_missing,
                               .user = plan->user,
                               .removes_first = true,
                               .above = plan->above};
    bool may_help = err == ERR_CROSS_QUOTA; /* A directory that stays makes its files move. */

    for (size_t i = 0; i < plan->count; i++) {
        may_help = may_help || plan->nodes[i].is_switched || plan->nodes[i].is_exchanged;
    }
    if (!may_help) {
        return err;
    }
    plan_done(plan);
    *plan = empty;
    return plan_make(plan);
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

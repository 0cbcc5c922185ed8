/* SPDX-License-Identifier: Apache-2.0
 *
 * Updates directories when names are added or removed, and removes nodes.
 *
 * Invariants:
 *   1. `children` is the number of 'N' rows below a node, and `subdirs` the number of those of kind DIR.
 *   2. `creates` never decreases and grows with every added name. It is the number that the next sequential child gets.
 */
#include "server/tree/update/dir.h"
#include "common/node/path.h"
#include "server/tree/tree_internal.h"
#include "server/tree/update/attr.h"
#include "server/tree/update/drop.h"
#include "server/tree/update/event.h"

/* The limit on how far a directory's mtime is normally ahead of the log entry's time. An mtime that is further ahead
 * was set explicitly or comes from a wrong clock. A small lead is normal, because each change advances the mtime even
 * while the time in log entries stands still. That happens for up to a second (TIME_BACK_NS) if a new leader's clock is
 * slow. */
#define DIR_AHEAD_NS INT64_C(2000000000)

void dir_time_moves(const struct apply *apply, struct node_attr *attr)
{
    int64_t now_ns = apply->now_ns;
    int64_t before_ns = attr->children_mtime_ns;
    bool is_far_ahead = apply->tree->feature_level >= FEATURE_GUARDS && before_ns > now_ns &&
                        (uint64_t)before_ns - (uint64_t)now_ns > (uint64_t)DIR_AHEAD_NS;

    attr->children_mtime_ns =
        before_ns < now_ns || before_ns == INT64_MAX || is_far_ahead ? now_ns : before_ns + 1;
}

void dir_changed(const struct apply *apply, struct node *dir, enum dir_step what, bool node_was_dir,
                 bool node_is_dir)
{
    struct node_attr *attr = &dir->attr;

    zk_quota_names_changed(apply->tree, attr->ino);
    attr->was_file = !node_shows_as_dir(attr);
    if (what == DIR_ADDED) {
        attr->children++;
    } else if (what == DIR_REMOVED) {
        CHECK(attr->children > 0);
        attr->children--;
    }
    if (what != DIR_REMOVED) {
        attr->creates++;
    }
    CHECK(!node_was_dir || attr->subdirs > 0);
    attr->subdirs = attr->subdirs + (node_is_dir ? 1 : 0) - (node_was_dir ? 1 : 0);
    if (attr->kind == NODE_PLAIN && apply->tree->feature_level >= FEATURE_GUARDS) {
        attr->face = FACE_AS_DIR;
    }
    attr->pzxid = apply->zxid;
    dir_time_moves(apply, attr);
    attr_touch(apply, attr);
}

void dir_add_child(struct apply *apply, struct node *dir, const struct node *node,
                   struct node_name name)
{
    const struct zk_quota_change usage = {
        .at = {dir->attr.ino, name, 1, (int64_t)node->attr.data_bytes}};

    dir_changed(apply, dir, DIR_ADDED, /* was a directory */ false, node->attr.kind == NODE_DIR);
    node_store(apply->tree, dir);
    tree_event_add(apply, CHANGE_CREATED, node)->parent_attr = dir->attr;
    zk_quota_charge(apply, &usage);
    result_set_node(apply, &node->attr);
    apply->out->has_parent_attr = true;
    apply->out->parent_attr = dir->attr;
    apply->out->name = name;
    apply->out->created = true;
}

/* ---- remove ---- */

void tree_dir_drop(struct apply *apply, struct place *at)
{
    struct node *node = at->node;
    struct node *dir = at->parent;

    place_load_parent(apply->tree, at);
    CHECK_OP(node->attr.parent, ==, dir->attr.ino);
    struct tree_change *change = tree_event_add(apply, CHANGE_REMOVED, node);
    acl_keep(apply->tree, &node->attr, change);
    link_drop(apply, node);
    change->attr = node->attr;
    dir_changed(apply, dir, DIR_REMOVED, node->attr.kind == NODE_DIR, /* is a directory */ false);
    node_store(apply->tree, dir);
    change->parent_attr = dir->attr;
    const struct zk_quota_change usage = {
        .at = {dir->attr.ino, node->name, -1, -(int64_t)node->attr.data_bytes}};
    zk_quota_charge(apply, &usage);
}

void tree_dir_drop_child(struct apply *apply, const struct child *child)
{
    struct place *at = &apply->tree->scratch.at;

    place_init(at);
    at->has_node = link_load_in(apply->tree, child->ino, child->parent, at->node);
    tree_dir_drop(apply, at);
}

static bool gather_child(void *arg, const struct row *row)
{
    struct child child = child_of(row);

    append(arg, &child, sizeof(child));
    return true;
}

static const struct child *child_at(const struct buffer *list, size_t offset)
{
    return (const void *)(list->data + offset);
}

void tree_dir_drop_all(struct apply *apply, uint64_t ino)
{
    struct tree *tree = apply->tree;
    struct buffer *list = &tree->scratch.list;
    struct place *at = &tree->scratch.at;

    CHECK(ino != ROOT_INO);
    if (!place_load(tree, ino, at)) {
        return;
    }
    /* Collect the subtree breadth-first and remove the nodes in reverse order, so that children are removed first. Do
     * not scan a node that has no children. Closing a session removes thousands of such nodes, and the empty scans
     * would take most of the time. */
    const struct child top = {.ino = ino, .has_children = at->node->attr.children != 0};
    uint64_t names = at->node->attr.links;
    buffer_clear(list);
    append(list, &top, sizeof(top));
    for (size_t i = 0; i < list->len; i += sizeof(top)) {
        if (child_at(list, i)->has_children) {
            row_scan_children(tree, child_at(list, i)->ino, 0, gather_child, list);
        }
    }
    for (size_t i = list->len - sizeof(top); i > 0; i -= sizeof(top)) {
        tree_dir_drop_child(apply, child_at(list, i));
    }
    for (; names > 0; names--) {
        place_load(tree, ino, at);
        tree_dir_drop(apply, at);
    }
}

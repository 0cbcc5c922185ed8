/* SPDX-License-Identifier: Apache-2.0
 *
 * rename(2): moves, replaces or exchanges names. Moving a directory does not touch its subtree, because each node's row
 * is keyed by its parent's ino rather than by its path.
 *
 * Invariant: no node becomes its own ancestor.
 */
#include "server/tree/ops/multi.h"
#include "server/tree/ops/operation.h"
#include "server/tree/update/attr.h"
#include "server/tree/update/dir.h"
#include "server/tree/update/drop.h"
#include "server/tree/update/ephemeral.h"
#include "server/tree/update/event.h"
#include "server/tree/update/history_journal.h"
#include "server/tree/update/inherit.h"
#include "server/tree/update/quota.h"

/* True if the directory with the ino `below` is `node` itself or a descendant of `node`. */
static bool is_above(struct tree *tree, const struct node *node, uint64_t below)
{
    if (!node_may_have_children(&node->attr)) {
        return false;
    }
    for (uint64_t steps = 0; below != node->attr.ino && below != ROOT_INO; steps++) {
        CHECK_OP(steps, <=, tree->node_count);
        CHECK(node_parent(tree, below, &below));
    }
    return below == node->attr.ino;
}

/* Moving a directory to another parent changes its ".." entry, so the caller needs write permission on the
 * directory. */
static enum err check_moved(const struct apply *apply, const struct node *node,
                            const struct node *to_parent)
{
    if (!node_shows_as_dir(&node->attr) || node->attr.parent == to_parent->attr.ino) {
        return ERR_OK;
    }
    return access_check(apply->tree, &node->attr, &apply->who, ACCESS_WRITE);
}

static enum err check_access(const struct apply *apply, const struct place *from,
                             const struct place *to, bool exchange)
{
    struct tree *tree = apply->tree;
    const struct tree_identity *who = &apply->who;
    enum err err = access_check_removal(tree, &from->parent->attr, &from->node->attr, who);

    if (err == ERR_OK) {
        err = to->has_node
                  ? access_check_removal(tree, &to->parent->attr, &to->node->attr, who)
                  : access_check(tree, &to->parent->attr, who, ACCESS_WRITE | ACCESS_SEARCH);
    }
    if (err == ERR_OK) {
        err = check_moved(apply, from->node, to->parent);
    }
    return err == ERR_OK && exchange ? check_moved(apply, to->node, from->parent) : err;
}

/* A file may leave another session's lock, as it may be removed from it. */
static enum err check_holders(const struct apply *apply, const struct place *from,
                              const struct place *to, bool exchange)
{
    enum err err = access_check_holder(apply->session, &from->node->attr);

    if (err == ERR_OK) {
        err = access_check_holder(apply->session, &to->parent->attr);
    }
    if (err == ERR_OK && to->has_node) {
        err = access_check_holder(apply->session, &to->node->attr);
    }
    if (err == ERR_OK && exchange) {
        err = access_check_holder(apply->session, &from->parent->attr);
    }
    return err;
}

/* Returns `old` as it counts when `node` replaces it. An empty PLAIN node that never had a child shows as a directory,
 * but may be a client's empty file. So `quorumctl put` can replace it by a file that the same transaction has created. */
static struct node_attr as_replaced(const struct apply *apply, const struct node_attr *node,
                                    const struct node_attr *old)
{
    struct node_attr counted = *old;
    bool is_blank = old->kind == NODE_PLAIN && old->face == FACE_BY_CONTENT &&
                    old->data_bytes == 0 && old->creates == 0 && old->children == 0;

    if (apply->tree->feature_level >= FEATURE_EDITS && is_blank &&
        (node->kind == NODE_FILE || node->kind == NODE_PLAIN) && !node_shows_as_dir(node) &&
        node->czxid == apply->zxid) {
        counted.face = FACE_AS_FILE;
    }
    return counted;
}

/* Checks that `node` may replace `old`. */
static enum err check_replace(const struct node_attr *node, const struct node_attr *old)
{
    if (!node_shows_as_dir(old)) {
        /* Check for children too, because a StampOp can make a PLAIN node with children appear as a file. */
        enum err err = old->children != 0 ? ERR_NOT_EMPTY : ERR_OK;
        return node_shows_as_dir(node) ? ERR_NOT_DIR : err;
    }
    if (!node_shows_as_dir(node)) {
        return ERR_IS_DIR;
    }
    return old->children != 0 || old->data_bytes != 0 ? ERR_NOT_EMPTY : ERR_OK;
}

/* Resolves source and target, and loads their parents. If the parent is the same, both places share one struct node.
 * With two copies of the parent, storing the second copy would undo the changes in the first. */
static enum err find_both(struct apply *apply, const Wire__RenameOp *op)
{
    struct tree *tree = apply->tree;
    struct place *from = &tree->scratch.at;
    struct place *to = &tree->scratch.to;
    struct tree_address to_at = address_from_wire(op->to);
    enum err err = place_find_wire(apply, op->from, from);

    if (err == ERR_OK) {
        err = place_resolve(tree, &to_at, &apply->who, to);
    }
    if (err != ERR_OK) {
        return err;
    }
    place_load_parent(tree, from);
    if (to->has_node) {
        place_load_parent(tree, to);
    }
    if (!from->has_parent || !to->has_parent) {
        return ERR_INVALID; /* the root cannot be renamed or replaced */
    }
    if (op->exchange && !to->has_node) {
        return ERR_NO_NODE;
    }
    if (op->no_replace && to->has_node) {
        return ERR_EXISTS;
    }
    if (to->parent->attr.ino == from->parent->attr.ino) {
        to->parent = from->parent;
    }
    return ERR_OK;
}

/* Describes the rename for ZooKeeper's quotas. */
static struct zk_quota_change usage_of(const struct place *from, const struct place *to,
                                       bool exchange)
{
    int64_t bytes = (int64_t)from->node->attr.data_bytes;
    int64_t old_bytes = to->has_node ? (int64_t)to->node->attr.data_bytes : 0;

    return (struct zk_quota_change){
        .at = {.dir = from->parent->attr.ino,
               .name = from->name,
               .nodes = exchange ? 0 : -1,
               .bytes = exchange ? old_bytes - bytes : -bytes},
        .to = {.dir = to->parent->attr.ino,
               .name = to->name,
               .nodes = to->has_node ? 0 : 1,
               .bytes = bytes - old_bytes},
    };
}

/* True if the contents of this directory are removed when a session ends. */
static bool ends_with_session(struct tree *tree, const struct node_attr *dir)
{
    struct node *above = &tree->scratch.walker;

    if (ephemeral_session(tree, dir) != 0) {
        return true;
    }
    for (; !dir->staging && dir->ino != ROOT_INO; dir = &above->attr) {
        CHECK(node_load(tree, dir->parent, above));
    }
    return dir->staging;
}

/* Fails with ERR_HAS_HISTORY if the move would put a history into a directory whose contents end with a session. The
 * history can belong to `node` or to a descendant. Such a move is refused because the history would be lost when the
 * session ends. */
static enum err check_histories(struct tree *tree, const struct node *node, const struct node *to)
{
    struct tree_history history;

    if (!tree_has_histories(tree) || !node_may_have_children(&node->attr) ||
        !ends_with_session(tree, &to->attr)) {
        return ERR_OK;
    }
    for (uint64_t ino = 0; tree_history_next(tree, ino, &history); ino = history.ino + 1) {
        if (is_above(tree, node, history.ino)) {
            return ERR_HAS_HISTORY;
        }
    }
    return ERR_OK;
}

static enum err check(struct apply *apply, const Wire__RenameOp *op,
                      const struct zk_quota_change *usage)
{
    struct tree *tree = apply->tree;
    struct place *from = &tree->scratch.at;
    struct place *to = &tree->scratch.to;

    if (is_above(tree, from->node, to->parent->attr.ino) ||
        (op->exchange && is_above(tree, to->node, from->parent->attr.ino))) {
        return ERR_LOOP;
    }
    enum err err = check_access(apply, from, to, op->exchange);
    if (err == ERR_OK) {
        err = check_holders(apply, from, to, op->exchange);
    }
    if (err == ERR_OK) {
        err = ephemeral_check_move(tree, &from->node->attr, &to->parent->attr);
    }
    if (err == ERR_OK && op->exchange) {
        err = ephemeral_check_move(tree, &to->node->attr, &from->parent->attr);
    }
    if (err == ERR_OK) {
        err = quota_check_move(tree, from->parent->attr.ino, to->parent->attr.ino);
    }
    if (err == ERR_OK) {
        err = history_check_move(tree, from->parent->attr.ino, to->parent->attr.ino);
    }
    if (err == ERR_OK) {
        err = check_histories(tree, from->node, to->parent);
    }
    if (err == ERR_OK && op->exchange) {
        err = check_histories(tree, to->node, from->parent);
    }
    if (err == ERR_OK) {
        err = zk_quota_check_move(tree, from->node, to->parent->attr.ino, to->name);
    }
    if (err == ERR_OK && op->exchange) {
        err = zk_quota_check_move(tree, to->node, from->parent->attr.ino, from->name);
    }
    if (err == ERR_OK) {
        err = zk_quota_check(apply, usage);
    }
    if (err != ERR_OK || !to->has_node || op->exchange) {
        return err;
    }
    const struct node_attr old = as_replaced(apply, &from->node->attr, &to->node->attr);
    err = check_replace(&from->node->attr, &old);
    return err != ERR_OK ? err : history_check_removal(tree, to->node->attr.ino);
}

/* Stores a node under its new name. The row of its old name is already removed. */
static void put_at(const struct apply *apply, struct node *node, const struct node_attr *parent,
                   struct node_name name)
{
    ephemeral_moved(apply->tree, node, parent);
    node->attr.parent = parent->ino;
    attr_touch(apply, &node->attr);
    if (apply->tree->feature_level >= FEATURE_ZOOKEEPER) {
        node->attr.moved = apply->zxid;
    }
    node_set_name(node, name);
    node_store(apply->tree, node);
    node_store_path(apply->tree, node);
}

/* Moves a node to the target name and replaces any node that has this name. change->acl_at locates the saved ACL of the
 * replaced node. Sets change->is_edit. */
static void move(struct apply *apply, struct place *from, struct place *to,
                 struct tree_change *change)
{
    struct tree *tree = apply->tree;
    bool is_dir = from->node->attr.kind == NODE_DIR;
    bool replaced_dir = to->has_node && to->node->attr.kind == NODE_DIR;

    inherit_note_vacated(apply, &from->node->attr, from->node->name);
    if (to->has_node) {
        const struct node_attr old = as_replaced(apply, &from->node->attr, &to->node->attr);
        change->is_edit = inherit_is_edit(tree, &from->node->attr, &old);
        if (change->is_edit) {
            inherit_version(&from->node->attr, old.version);
        }
        inherit_from(apply, &from->node->attr, &old, tree->output.gone_acls.data + change->acl_at,
                     change->acl_len);
        link_drop(apply, to->node);
    } else {
        inherit_at_name(apply, &from->node->attr, to->parent->attr.ino, to->name);
    }
    node_unlink(tree, from->node);
    put_at(apply, from->node, &to->parent->attr, to->name);
    dir_changed(apply, from->parent, DIR_REMOVED, is_dir, /* is a directory */ false);
    dir_changed(apply, to->parent, to->has_node ? DIR_REPLACED : DIR_ADDED, replaced_dir, is_dir);
}

/* Sets change->is_edit, which then holds for both names. */
static void exchange(struct apply *apply, struct place *from, struct place *to,
                     struct tree_change *change)
{
    struct tree *tree = apply->tree;
    bool from_is_dir = from->node->attr.kind == NODE_DIR;
    bool to_is_dir = to->node->attr.kind == NODE_DIR;
    const struct node_attr old = tree->feature_level >= FEATURE_MOVES
                                     ? as_replaced(apply, &from->node->attr, &to->node->attr)
                                     : to->node->attr;

    change->is_edit = inherit_is_edit(tree, &from->node->attr, &old) &&
                      inherit_is_edit(tree, &old, &from->node->attr);
    if (change->is_edit) {
        uint32_t from_version = from->node->attr.version;
        inherit_version(&from->node->attr, to->node->attr.version);
        inherit_version(&to->node->attr, from_version);
    }
    node_unlink(tree, from->node);
    node_unlink(tree, to->node);
    put_at(apply, from->node, &to->parent->attr, to->name);
    put_at(apply, to->node, &from->parent->attr, from->name);
    dir_changed(apply, from->parent, DIR_REPLACED, from_is_dir, to_is_dir);
    dir_changed(apply, to->parent, DIR_REPLACED, to_is_dir, from_is_dir);
}

static void fill_in(const struct apply *apply, const struct place *from, const struct place *to)
{
    struct tree_result *out = apply->out;

    result_set_node(apply, &from->node->attr);
    out->has_parent_attr = true;
    out->parent_attr = from->parent->attr;
    if (to->parent->attr.ino != from->parent->attr.ino) {
        out->has_to_parent_attr = true;
        out->to_parent_attr = to->parent->attr;
    }
    if (to->has_node && to->node->attr.links != 0) {
        out->has_replaced_attr = true;
        out->replaced_attr = to->node->attr;
    }
}

bool rename_is_valid(const void *message)
{
    const Wire__RenameOp *op = message;

    return address_is_valid(op->from) && address_is_valid(op->to) &&
           !((op->no_replace || op->whiteout) && op->exchange);
}

/* Implements RENAME_WHITEOUT of renameat2(2). Creates a character device 0/0, which tells overlayfs that the name is
 * gone. `name` must point into the memory for this entry's results. */
static enum err leave_whiteout(struct apply *apply, const Wire__RenameOp *op, uint64_t dir,
                               struct node_name name)
{
    struct tree_result result = {.zxid = apply->zxid};
    struct apply one = *apply;
    Wire__CreateOp *create =
        WIRE(CreateOp, create_op,
             .at = WIRE(Address, address, .ino = dir, .name = wire_bytes(name.bytes, name.len)),
             .kind = WIRE__KIND__KIND_CHAR_DEVICE, .uid = op->uid, .gid = op->gid);

    one.out = &result;
    enum err err = tree_create(&one, create);
    if (err == ERR_OK) {
        apply->out->parent_attr = result.parent_attr;
    } else { /* The rename is rolled back, so the result must not describe it. */
        apply->out->has_attr = false;
        apply->out->has_parent_attr = false;
        apply->out->has_to_parent_attr = false;
        apply->out->has_replaced_attr = false;
    }
    return err;
}

static enum err rename_node(struct apply *apply, const void *message)
{
    const Wire__RenameOp *op = message;
    struct place *from = &apply->tree->scratch.at;
    struct place *to = &apply->tree->scratch.to;
    enum err err = find_both(apply, op);

    if (err != ERR_OK) {
        return err;
    }
    if (to->has_node && to->node->attr.ino == from->node->attr.ino) {
        fill_in(apply, from, to);
        return ERR_OK; /* both names refer to the same node, so rename(2) does nothing */
    }
    const struct zk_quota_change usage = usage_of(from, to, op->exchange);
    err = check(apply, op, &usage);
    if (err != ERR_OK) {
        return err;
    }
    /* `change` is valid until the next change is added. */
    struct tree_change *change = tree_event_add(apply, CHANGE_RENAMED, from->node);
    struct node_name old_name = change->name;
    change->to_name = tree_event_name(apply->tree, to->name);
    change->to_moved = to->has_node ? to->node->attr.moved : 0;
    change->replaced = to->has_node && !op->exchange;
    change->exchanged = op->exchange;
    if (change->replaced) {
        acl_keep(apply->tree, &to->node->attr, change);
    }
    if (op->exchange) {
        exchange(apply, from, to, change);
    } else {
        move(apply, from, to, change);
    }
    node_store(apply->tree, from->parent);
    if (to->parent != from->parent) {
        node_store(apply->tree, to->parent);
    }
    change->attr = from->node->attr;
    change->parent_attr = from->parent->attr;
    change->to_parent = to->parent->attr.ino;
    change->to_parent_attr = to->parent->attr;
    if (to->has_node) {
        change->replaced_attr = to->node->attr;
    }
    journal_note_target(apply->tree, change);
    zk_quota_charge(apply, &usage);
    fill_in(apply, from, to);
    return op->whiteout ? leave_whiteout(apply, op, from->parent->attr.ino, old_name) : ERR_OK;
}

enum err tree_rename(struct apply *apply, const void *message)
{
    const Wire__RenameOp *op = message;

    return op->whiteout ? multi_as_one(apply, rename_node, op) : rename_node(apply, op);
}

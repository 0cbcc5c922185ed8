/* SPDX-License-Identifier: Apache-2.0
 *
 * The operation that removes a name.
 */
#include "common/node/path.h"
#include "server/tree/ops/operation.h"
#include "server/tree/ops/subtree.h"
#include "server/tree/update/dir.h"
#include "server/tree/update/ephemeral.h"

/* Checks three conditions: the version matches, the node is empty, and its type suits the removal (unlink or rmdir). */
static enum err check_remove(const Wire__RemoveOp *op, const struct node_attr *attr)
{
    bool is_dir = node_shows_as_dir(attr);
    bool is_rmdir = op->what == WIRE__REMOVE_WHAT__REMOVE_DIR;

    if (op->if_version && op->version != attr->version) {
        return ERR_BAD_VERSION;
    }
    if (op->what == WIRE__REMOVE_WHAT__REMOVE_NOT_DIR && is_dir) {
        return ERR_IS_DIR;
    }
    if (is_rmdir && !is_dir) {
        return ERR_NOT_DIR;
    }
    return attr->children != 0 || (is_rmdir && attr->data_bytes != 0) ? ERR_NOT_EMPTY : ERR_OK;
}

/* Finds the node that a ZooKeeper client wants to remove, and loads its parent. The parent's ACL is checked even if the
 * node is missing. */
static enum err find_removed_by_acl(const struct apply *apply, const Wire__RemoveOp *op,
                                    struct place *at)
{
    struct node_name name;
    enum err err = place_find_dir(apply, op->at, ACL_DELETE, at, &name);

    if (err == ERR_OK) {
        err = path_name_check(name.bytes, name.len, tree_name_bytes_max(apply->tree));
    }
    if (err == ERR_OK) {
        err = place_step(apply->tree, &apply->who, at, name);
    }
    if (err == ERR_OK && at->has_node) {
        return acl_check_removal(apply->tree, &at->parent->attr, &at->node->attr, &apply->who);
    }
    return err == ERR_ACCESS ? err : ERR_NO_NODE;
}

/* Finds the node that a mount or quorumctl wants to remove. Also loads its parent and checks permissions. */
static enum err find_removed(const struct apply *apply, const Wire__RemoveOp *op, struct place *at)
{
    enum err err = place_find_wire(apply, op->at, at);

    if (err != ERR_OK) {
        return err;
    }
    place_load_parent(apply->tree, at);
    if (!at->has_parent) {
        return ERR_INVALID; /* the root cannot be removed */
    }
    return access_check_removal(apply->tree, &at->parent->attr, &at->node->attr, &apply->who);
}

bool remove_is_valid(const void *message)
{
    const Wire__RemoveOp *op = message;
    bool is_by_ino = op->at != NULL && op->at->path.len == 0 && op->at->name.len == 0;
    bool is_plain =
        op->what == WIRE__REMOVE_WHAT__REMOVE_ANY && !op->if_version && op->version == 0;

    return address_is_valid(op->at) && (!op->owned || (is_by_ino && is_plain)) &&
           (!op->recursive || (is_plain && !op->owned));
}

enum err tree_remove(struct apply *apply, const void *message)
{
    const Wire__RemoveOp *op = message;
    struct place *at = &apply->tree->scratch.at;

    if (op->owned) {
        return ephemeral_remove(apply, op->at->ino);
    }
    if (op->recursive) {
        return subtree_remove(apply, op->at);
    }
    enum err err = apply->who.zookeeper_len != 0 ? find_removed_by_acl(apply, op, at)
                                                 : find_removed(apply, op, at);
    if (err == ERR_OK) {
        err = access_check_holder(apply->session, &at->node->attr);
    }
    if (err == ERR_OK) {
        err = check_remove(op, &at->node->attr);
    }
    if (err == ERR_OK) {
        err = history_check_removal(apply->tree, at->node->attr.ino);
    }
    if (err != ERR_OK) {
        return err;
    }
    tree_dir_drop(apply, at);
    apply->out->ino = at->node->attr.ino;
    apply->out->removed = at->node->attr.links == 0;
    apply->out->has_attr = !apply->out->removed;
    apply->out->attr = at->node->attr;
    apply->out->has_parent_attr = true;
    apply->out->parent_attr = at->parent->attr;
    return ERR_OK;
}

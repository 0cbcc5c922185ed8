/* SPDX-License-Identifier: Apache-2.0
 *
 * The stamp operation: gives an imported node the versions and times that it had elsewhere. Applications remember the
 * versions of ZooKeeper nodes and refuse to continue if they differ. For a node from a snapshot, it restores everything
 * except data, extended attributes and ACL.
 */
#include "common/check.h"
#include "server/tree/tree_operation.h"

bool stamp_is_valid(const void *message)
{
    const Wire__StampOp *op = message;

    return address_is_valid(op->at) && op->version <= INT32_MAX && op->aversion <= INT32_MAX &&
           (op->mode & ~MODE_MASK) == 0 && op->creates <= UINT32_MAX &&
           op->writer.len <= WRITER_BYTES_MAX;
}

/* Restores the remaining attributes, after the last change that built the node. The node's kind does not change. */
static void take_whole(struct node *node, const Wire__StampOp *op)
{
    struct node_attr *attr = &node->attr;

    attr->mode = op->mode;
    attr->uid = op->uid;
    attr->gid = op->gid;
    attr->atime_ns = op->atime_ns;
    attr->children_mtime_ns = op->children_mtime_ns;
    attr->creates = op->creates > attr->creates ? op->creates : attr->creates;
    attr->native = !op->open;
    if (node_may_have_children(attr)) {
        attr->lifetime = (enum node_lifetime)op->lifetime;
    }
    if (attr->kind == NODE_PLAIN) {
        attr->face = (enum node_face)op->face;
    }
    node_set_writer(node, op->writer.data, op->writer.len, op->written_ns);
}

enum err tree_stamp(struct apply *apply, const void *message)
{
    const Wire__StampOp *op = message;
    struct place *at = &apply->tree->scratch.at;
    struct tree_address address = address_from_wire(op->at);
    struct node_attr *attr = NULL;
    enum err err = apply->who.trusted ? ERR_OK : ERR_PERM;

    if (err == ERR_OK && op->whole && apply->who.key != 0) {
        err = scope_check_operation(apply->tree, apply->who.key, MANAGES, &op->base);
    }
    if (err != ERR_OK) {
        return err;
    }
    err = place_find(apply->tree, &address, &apply->who, at);

    if (err != ERR_OK) {
        return err;
    }
    attr = &at->node->attr;
    attr->version = op->version;
    attr->aversion = op->aversion;
    attr->birth_ns = op->birth_ns;
    attr->mtime_ns = op->mtime_ns;
    if (op->whole) {
        take_whole(at->node, op);
    }
    attr->ctime_ns = apply->now_ns;
    attr->azxid = apply->zxid;
    node_store(apply->tree, at->node);
    tree_event_add_each(apply, CHANGE_ATTR, at->node, /* truncated */ false);
    apply->out->ino = attr->ino;
    apply->out->has_attr = true;
    apply->out->attr = *attr;
    return ERR_OK;
}

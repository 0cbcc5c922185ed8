/* SPDX-License-Identifier: Apache-2.0
 *
 * The operation that gives a file another name. nodes/link.c describes the rows and their invariants.
 */
#include "server/tree/ops/operation.h"
#include "server/tree/update/attr.h"
#include "server/tree/update/dir.h"
#include "server/tree/update/ephemeral.h"
#include "server/tree/update/event.h"
#include "server/tree/update/quota.h"

bool link_is_valid(const void *message)
{
    const Wire__LinkOp *op = message;

    return address_is_valid(op->at) && address_is_valid(op->to);
}

/* True if the user may create a hard link to the file. The rules are those of Linux's fs.protected_hardlinks. A user
 * other than the owner needs read and write permission. Such a user can only link a regular file that does not run
 * set-user-ID or set-group-ID. */
static bool may_be_linked_by(struct tree *tree, const struct node_attr *attr,
                             const struct tree_identity *who)
{
    bool is_special =
        (attr->mode & MODE_SETUID) != 0 ||
        (attr->mode & (MODE_SETGID | MODE_GROUP_EXECS)) == (MODE_SETGID | MODE_GROUP_EXECS);
    bool is_file = attr->kind == NODE_FILE || attr->kind == NODE_PLAIN;

    return access_is_owner(attr, who) ||
           (is_file && !is_special &&
            access_check(tree, attr, who, ACCESS_READ | ACCESS_WRITE) == ERR_OK);
}

/* Checks that the node at `from` may get the name `to`. The parent directory of `to` must exist. */
static enum err check(struct apply *apply, const struct place *from, const struct place *to)
{
    const struct node_attr *attr = &from->node->attr;
    const struct zk_quota_change usage = {.at = {.dir = to->parent->attr.ino,
                                                 .name = to->name,
                                                 .nodes = 1,
                                                 .bytes = (int64_t)attr->data_bytes}};
    enum err err =
        access_check(apply->tree, &to->parent->attr, &apply->who, ACCESS_WRITE | ACCESS_SEARCH);

    if (err != ERR_OK) {
        return err;
    }
    if (node_shows_as_dir(attr) || attr->children != 0 ||
        history_has_setting(apply->tree, attr->ino) ||
        (apply->tree->feature_level >= FEATURE_RESTORES && quota_is_on(apply->tree, attr->ino)) ||
        !may_be_linked_by(apply->tree, attr, &apply->who)) {
        return ERR_PERM;
    }
    if (attr->links >= FILE_NAMES_MAX) {
        return ERR_TOO_MANY_LINKS;
    }
    err = access_check_holder(apply->session, &to->parent->attr);
    if (err == ERR_OK) {
        err = ephemeral_check_link(apply->tree, attr, &to->parent->attr);
    }
    if (err == ERR_OK) {
        err = quota_check_move(apply->tree, attr->parent, to->parent->attr.ino);
    }
    if (err == ERR_OK) {
        err = history_check_move(apply->tree, attr->parent, to->parent->attr.ino);
    }
    return err != ERR_OK ? err : zk_quota_check(apply, &usage);
}

/* Turns a PLAIN node into a FILE before the node gets a hard link. A PLAIN node could get children and would then be a
 * directory with two parents. `native` is unchanged, so ZooKeeper clients keep their access. */
static void become_file(struct tree *tree, struct node_attr *attr)
{
    if (attr->kind == NODE_PLAIN) {
        /* The path cache might hold this node as a directory. Clear the cache now, because removing a FILE does not
         * clear it. */
        path_cache_clear(tree);
        attr->kind = NODE_FILE;
        attr->face = FACE_BY_CONTENT;
        attr->lifetime = attr->owner != 0 ? attr->lifetime : LIFE_PERSISTENT;
    }
}

enum err tree_link(struct apply *apply, const void *message)
{
    const Wire__LinkOp *op = message;
    struct tree *tree = apply->tree;
    struct place *from = &tree->scratch.at;
    struct place *to = &tree->scratch.to;
    struct tree_address to_at = address_from_wire(op->to);
    enum err err = place_find_wire(apply, op->at, from);

    if (err == ERR_OK) {
        err = place_resolve(tree, &to_at, &apply->who, to);
    }
    if (err == ERR_OK) {
        err = to->has_node ? ERR_EXISTS : check(apply, from, to);
    }
    if (err != ERR_OK) {
        return err;
    }
    struct node *node = from->node;
    if (to->parent->attr.ino == node->attr.ino) {
        return ERR_NOT_DIR; /* a PLAIN node cannot be linked into itself */
    }
    become_file(tree, &node->attr);
    attr_touch(apply, &node->attr);
    if (++node->attr.links == 2) { /* turn the file's original name into a link as well */
        node_store_path(tree, node);
        row_put(tree, key_of(PATH_ROW, node->attr.ino), "", 0);
    }
    node->attr.parent = to->parent->attr.ino;
    node->attr.moved = apply->zxid;
    node_set_name(node, to->name);
    node_store_path(tree, node);
    node_store(tree, node);
    ephemeral_count_name(tree, &node->attr, 1);
    dir_add_child(apply, to->parent, node, tree_event_name(tree, to->name));
    return ERR_OK;
}

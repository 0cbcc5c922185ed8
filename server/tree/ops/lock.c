/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies a LockOp. locks/lock.c changes the locks; this file adds what a request does to sessions and nodes.
 */
#include "server/tree/locks/lock.h"
#include "server/tree/ops/lapse.h"
#include "server/tree/ops/operation.h"
#include "server/tree/update/ephemeral.h"
#include "server/tree/update/event.h"

/* True for a file that a program has made with O_EXCL in a lock directory. The nodes of quorumctl and of ZooKeeper
 * clients stand for their sessions, and must end with them. */
static bool is_lock_file_of_mount(struct tree *tree, const struct node_attr *attr)
{
    struct session_row owner;

    return attr->owner != 0 && attr->lifetime == LIFE_LOCK && attr->kind == NODE_FILE &&
           session_row_load_any(tree, attr->owner, &owner) && owner.is_mount;
}

/* True if a name of the node is inside an ephemeral directory, such as a mkdir lock. */
static bool ends_with_directory(struct tree *tree, const struct node *node)
{
    struct node *dir = &tree->scratch.walker;
    struct buffer parents = {0};
    size_t count = link_names(tree, node);
    bool ends = false;

    for (size_t i = 0; i < count; i++) {
        append_number(&parents, link_name_at(tree, i)->parent, 8);
    }
    for (size_t i = 0; i < count && !ends; i++) {
        CHECK(node_load(tree, get_be64(parents.data + 8 * i), dir));
        ends = dir->attr.owner != 0 || dir->attr.within != 0;
    }
    buffer_done(&parents);
    return ends;
}

/* A file that ended with its creator would vanish under its locks, and the next job would lock a new one. */
static void keep_file(struct apply *apply, uint64_t ino)
{
    struct tree *tree = apply->tree;
    struct place *at = &tree->scratch.at;

    if (tree->feature_level < FEATURE_KEPT_FILES || tree->owned_count == 0 ||
        !place_load(tree, ino, at) || !is_lock_file_of_mount(tree, &at->node->attr) ||
        ends_with_directory(tree, at->node)) {
        return;
    }
    ephemeral_make_persistent(tree, &at->node->attr);
    at->node->attr.azxid = apply->zxid;
    node_store(tree, at->node);
    size_t first = tree->output.change_count;
    tree_event_add_each(apply, CHANGE_ATTR, at->node, /* truncated */ false);
    for (size_t i = first; i < tree->output.change_count; i++) {
        tree->output.changes[i].only_times = true; /* A history does not list it. */
    }
}

enum err tree_lock(struct apply *apply, const void *message)
{
    const Wire__LockOp *op = message;
    const struct buffer *ended = &apply->tree->output.ended;
    enum err err = lock_apply(apply, op);

    for (size_t i = 0; i < ended->len / sizeof(uint64_t); i++) {
        session_end_lapsed(apply, ((const uint64_t *)(const void *)ended->data)[i]);
    }
    if (err == ERR_OK && op->type != WIRE__LOCK_TYPE__LOCK_TYPE_NONE &&
        op->space != WIRE__LOCK_SPACE__LOCK_SPACE_SLOTS) {
        keep_file(apply, op->ino);
    }
    return err;
}

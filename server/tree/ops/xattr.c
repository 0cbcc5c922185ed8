/* SPDX-License-Identifier: Apache-2.0
 *
 * The operation that sets or removes an extended attribute. nodes/xattr.c has the rules.
 */
#include "server/tree/nodes/xattr.h"
#include "server/tree/ops/operation.h"
#include "server/tree/update/attr.h"

/* Sets the mode from a new ACL. */
static void set_mode_from_acl(const struct apply *apply, struct node_attr *attr,
                              uint32_t permissions, bool kill_sgid)
{
    attr->mode = (attr->mode & ~MODE_PERMISSIONS) | permissions;
    attr_note_permissions(apply->tree, attr, PERMISSIONS_SET_MODE);
    if (kill_sgid || (!apply->who.trusted && !access_in_group(&apply->who, attr->gid))) {
        attr->mode &= ~MODE_SETGID;
    }
}

bool xattr_is_valid(const void *message)
{
    const Wire__XattrOp *op = message;

    return address_is_valid(op->at) && op->remove + op->create + op->replace <= 1 &&
           !(op->remove && op->value.len != 0);
}

enum err tree_xattr_set(struct apply *apply, const void *message)
{
    const Wire__XattrOp *op = message;
    struct tree *tree = apply->tree;
    struct place *at = &tree->scratch.at;
    struct xattr_effect effect;
    enum err err = place_find_wire(apply, op->at, at);

    if (err == ERR_OK) {
        err = xattr_change(apply, &at->node->attr, op, &effect);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (effect.sets_mode) {
        set_mode_from_acl(apply, &at->node->attr, effect.permissions, op->kill_sgid);
    } else if (effect.is_acl && op->remove && tree->feature_level >= FEATURE_PATH_CHECKS) {
        attr_note_permissions(tree, &at->node->attr, 0); /* Seen.aversion must show the removal. */
    }
    size_t first_change = tree->output.change_count;
    at->node->attr.ctime_ns = apply->now_ns;
    attr_commit(apply, at->node);
    for (size_t i = first_change; i < tree->output.change_count; i++) {
        tree->output.changes[i].only_xattr = !effect.is_acl;
    }
    return ERR_OK;
}

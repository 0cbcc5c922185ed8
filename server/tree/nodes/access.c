/* SPDX-License-Identifier: Apache-2.0
 *
 * Permission checks by mode bits and POSIX ACLs, following path_resolution(7), acl(5) and unlink(2).
 *
 * A trusted identity may do everything, because the kernel of its host has already checked. For all other identities
 * uid 0 has no privileges. The rules for ZooKeeper clients are in nodes/acl.h.
 */
#include "common/posix_acl.h"
#include "server/tree/nodes/xattr.h"
#include "server/tree/tree_internal.h"

static struct posix_user user_of(const struct tree_identity *who)
{
    return (struct posix_user){
        .uid = who->uid, .gid = who->gid, .groups = who->groups, .group_count = who->group_count};
}

bool access_in_group(const struct tree_identity *who, uint32_t gid)
{
    const struct posix_user user = user_of(who);

    return posix_user_is_member(&user, gid);
}

/* True if the POSIX checks do not apply to this identity. */
static bool access_is_free(const struct tree_identity *who)
{
    return who->trusted || who->zookeeper_len != 0;
}

bool access_is_owner(const struct node_attr *attr, const struct tree_identity *who)
{
    return access_is_free(who) || who->uid == attr->uid;
}

enum err access_check_node(struct tree *tree, const struct node_attr *attr,
                           const struct tree_identity *who, unsigned wanted, uint32_t perms)
{
    return who->zookeeper_len != 0 ? tree_acl_check(tree, attr, who, perms)
                                   : access_check(tree, attr, who, wanted);
}

enum err access_check_search(struct tree *tree, const struct node_attr *attr,
                             const struct tree_identity *who)
{
    if (who->zookeeper_len != 0) {
        return acl_check_search(tree, attr, who);
    }
    /* As in mounts, read permission on a PLAIN directory implies search permission. */
    if (tree->feature_level >= FEATURE_GUARDS && attr->kind == NODE_PLAIN &&
        access_check(tree, attr, who, ACCESS_READ) == ERR_OK) {
        return ERR_OK;
    }
    return access_check(tree, attr, who, ACCESS_SEARCH);
}

/* True if the node might have an ACL that counts. Linux ignores an ACL whose mask is empty (acl_permission_check). */
static bool may_have_acl(const struct tree *tree, const struct node_attr *attr)
{
    return attr->has_xattrs &&
           ((attr->mode & MODE_GROUP) != 0 || tree->feature_level < FEATURE_CALLERS);
}

enum err access_check(struct tree *tree, const struct node_attr *attr,
                      const struct tree_identity *who, unsigned wanted)
{
    const struct buffer *acl = &tree->scratch.acl;
    unsigned granted = attr->mode;

    if (access_is_free(who)) {
        return ERR_OK;
    }
    if (who->uid == attr->uid) {
        granted = attr->mode >> 6;
    } else if (may_have_acl(tree, attr) &&
               xattr_get(tree, attr, POSIX_ACL_ACCESS, &tree->scratch.acl)) {
        const struct posix_user user = user_of(who);
        return posix_acl_grants(acl->data, acl->len, attr->gid, &user, wanted) ? ERR_OK
                                                                               : ERR_ACCESS;
    } else if (access_in_group(who, attr->gid)) {
        granted = attr->mode >> 3;
    }
    return (wanted & ~granted) == 0 ? ERR_OK : ERR_ACCESS;
}

enum err access_check_removal(struct tree *tree, const struct node_attr *parent,
                              const struct node_attr *node, const struct tree_identity *who)
{
    enum err err = access_check(tree, parent, who, ACCESS_WRITE | ACCESS_SEARCH);
    bool is_protected = (parent->mode & MODE_STICKY) != 0 && !access_is_owner(parent, who) &&
                        !access_is_owner(node, who);

    return err == ERR_OK && is_protected ? ERR_PERM : err;
}

/* Checks search permission on this directory and its ancestors. */
static enum err check_ancestors(struct tree *tree, uint64_t dir, const struct tree_identity *who)
{
    struct node *node = &tree->scratch.walker;
    enum err err = ERR_OK;

    for (uint64_t steps = 0; err == ERR_OK; steps++) {
        CHECK_OP(steps, <=, tree->node_count); /* rename prevents cycles */
        CHECK(node_load(tree, dir, node));
        err = access_check_search(tree, &node->attr, who);
        if (dir == ROOT_INO) {
            break;
        }
        dir = node->attr.parent;
    }
    return err;
}

enum err access_check_ancestors(struct tree *tree, uint64_t ino, const struct tree_identity *who)
{
    uint64_t parent = ROOT_INO;
    size_t count = 0;

    if (access_is_free(who) || ino == ROOT_INO) {
        return ERR_OK;
    }
    if (!node_parent(tree, ino, &parent)) {
        return ERR_STALE;
    }
    enum err err = check_ancestors(tree, parent, who);
    if (err != ERR_OK) {
        CHECK(node_load(tree, ino, &tree->scratch.walker));
        count = link_names(tree, &tree->scratch.walker);
    }
    for (size_t i = 1; i < count && err != ERR_OK; i++) {
        err = check_ancestors(tree, link_name_at(tree, i)->parent, who);
    }
    return err;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Permission checks by mode bits and POSIX ACLs, following path_resolution(7), acl(5) and unlink(2).
 *
 * A trusted identity may do everything, because the kernel of its host has already checked. For all other identities
 * uid 0 has no privileges; only capabilities have. The rules for ZooKeeper clients are in nodes/acl.h.
 */
#include <linux/capability.h>

#include "common/node/posix_acl.h"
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

static bool is_capable(const struct tree_identity *who, unsigned capability)
{
    return (who->capabilities >> capability & 1u) != 0;
}

/* The permissions of a node, as the caller's mount shows them. */
struct shown {
    uint32_t mode;
    uint32_t uid;
    uint32_t gid;
    bool has_own_mode; /* `mode` is that of the node, and so its ACL applies */
};

static struct shown shown_to(const struct tree_identity *who, const struct node_attr *attr)
{
    static const Wire__Shown nothing;
    const Wire__Shown *all = who->shown != NULL ? who->shown : &nothing;

    return (struct shown){.mode = all->has_mode ? all->mode : attr->mode,
                          .uid = all->has_uid ? all->uid : attr->uid,
                          .gid = all->has_gid ? all->gid : attr->gid,
                          .has_own_mode = !all->has_mode};
}

bool access_is_owner(const struct node_attr *attr, const struct tree_identity *who)
{
    return access_is_free(who) || who->uid == shown_to(who, attr).uid ||
           is_capable(who, CAP_FOWNER);
}

enum err access_check_node(struct tree *tree, const struct node_attr *attr,
                           const struct tree_identity *who, unsigned wanted, uint32_t perms)
{
    return who->zookeeper_len != 0 ? tree_acl_check(tree, attr, who, perms)
                                   : access_check(tree, attr, who, wanted);
}

/* True if the directory is an ancestor of the one at which the caller has entered the tree. */
static bool is_above_top(struct tree *tree, uint64_t dir, const struct tree_identity *who)
{
    uint64_t at = who->top;

    for (uint64_t steps = 0; at != ROOT_INO && node_parent(tree, at, &at); steps++) {
        CHECK_OP(steps, <=, tree->node_count); /* rename prevents cycles */
        if (at == dir) {
            return true;
        }
    }
    return false;
}

enum err access_check_search(struct tree *tree, const struct node_attr *attr,
                             const struct tree_identity *who)
{
    if (who->zookeeper_len != 0) {
        return acl_barrier_of(tree, attr, who) == BARRIER_NONE ? ERR_OK : ERR_ACCESS;
    }
    enum err err = access_check(tree, attr, who, ACCESS_SEARCH);
    return err != ERR_OK && is_above_top(tree, attr->ino, who) ? ERR_OK : err;
}

/* True if the node might have an ACL that counts. Linux ignores an ACL whose mask is empty (acl_permission_check). */
static bool may_have_acl(const struct tree *tree, const struct node_attr *attr)
{
    return attr->has_xattrs &&
           ((attr->mode & MODE_GROUP) != 0 || tree->feature_level < FEATURE_CALLERS);
}

/* True if the caller's mount cannot see its groups. Each group that would take a permission away then counts. */
static bool has_unknown_groups(const struct tree *tree, const struct tree_identity *who)
{
    return who->group_count == 1 && who->groups[0] == POSIX_GROUPS_UNKNOWN &&
           tree->feature_level >= FEATURE_PATH_CHECKS;
}

/* `gid` is the group of the node whose ACL is in tree->scratch.acl. */
static bool acl_grants(const struct tree *tree, uint32_t gid, const struct tree_identity *who,
                       unsigned wanted)
{
    const struct buffer *acl = &tree->scratch.acl;
    struct posix_user user = user_of(who);
    struct posix_acl_entry entry;

    if (!posix_acl_grants(acl->data, acl->len, gid, &user, wanted)) {
        return false;
    }
    if (!has_unknown_groups(tree, who)) {
        return true;
    }
    uint32_t worst =
        gid; /* If no named group lacks a permission, the owning group or the mask may. */
    for (size_t at = 0; posix_acl_next(acl->data, acl->len, &at, &entry);) {
        if (entry.tag == POSIX_ACL_GROUP && entry.id != gid &&
            (wanted & ~(unsigned)entry.perms) != 0) {
            worst = entry.id;
        }
    }
    user.groups = &worst;
    return posix_acl_grants(acl->data, acl->len, gid, &user, wanted);
}

static enum err check_permissions(struct tree *tree, const struct node_attr *attr,
                                  const struct tree_identity *who, unsigned wanted)
{
    const struct shown shown = shown_to(who, attr);
    unsigned granted = shown.mode;

    if (access_is_free(who) || is_capable(who, CAP_DAC_OVERRIDE) ||
        ((wanted & ACCESS_WRITE) == 0 && is_capable(who, CAP_DAC_READ_SEARCH))) {
        return ERR_OK;
    }
    if (who->uid == shown.uid) {
        granted = shown.mode >> 6;
    } else if (shown.has_own_mode && may_have_acl(tree, attr) &&
               xattr_get(tree, attr, POSIX_ACL_ACCESS, &tree->scratch.acl)) {
        return acl_grants(tree, shown.gid, who, wanted) ? ERR_OK : ERR_ACCESS;
    } else if (access_in_group(who, shown.gid)) {
        granted = shown.mode >> 3;
    } else if (has_unknown_groups(tree, who)) {
        granted &= shown.mode >> 3;
    }
    return (wanted & ~granted) == 0 ? ERR_OK : ERR_ACCESS;
}

enum err access_check(struct tree *tree, const struct node_attr *attr,
                      const struct tree_identity *who, unsigned wanted)
{
    enum err err = check_permissions(tree, attr, who, wanted);
    /* As in mounts, read permission on a PLAIN directory implies search permission. */
    uint32_t level = wanted == ACCESS_SEARCH ? FEATURE_GUARDS : FEATURE_CALLERS;

    if (err == ERR_OK || (wanted & ACCESS_SEARCH) == 0 || attr->kind != NODE_PLAIN ||
        !shown_to(who, attr).has_own_mode || tree->feature_level < level) {
        return err;
    }
    return check_permissions(tree, attr, who, (wanted & ACCESS_WRITE) | ACCESS_READ);
}

enum err access_check_removal(struct tree *tree, const struct node_attr *parent,
                              const struct node_attr *node, const struct tree_identity *who)
{
    enum err err = access_check(tree, parent, who, ACCESS_WRITE | ACCESS_SEARCH);
    bool is_protected = (shown_to(who, parent).mode & MODE_STICKY) != 0 &&
                        !access_is_owner(parent, who) && !access_is_owner(node, who);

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

enum err access_check_holder(uint64_t session, const struct node_attr *attr)
{
    uint64_t holder = attr->owner == 0 && attr->kind == NODE_DIR ? attr->within : attr->owner;
    bool is_lock = attr->lifetime == LIFE_LOCK && holder != 0;

    return is_lock && holder != session ? ERR_BUSY : ERR_OK;
}

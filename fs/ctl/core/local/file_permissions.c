/* SPDX-License-Identifier: Apache-2.0
 *
 * See file_permissions.h. With `permissions = host`:
 *
 *     tree                               664   644   755   600   664
 *     a file of the host that has 664    664   664   775   660   664
 *     a file that the agent creates      664   644   755   600   664
 */
#include "fs/ctl/core/local/file_permissions.h"

#include <sys/stat.h>

#include <xxhash.h>

#define EXECUTE ((uint32_t)(S_IXUSR | S_IXGRP | S_IXOTH))
#define READ    ((uint32_t)(S_IRUSR | S_IRGRP | S_IROTH))

uint64_t permissions_stamp(const struct file_permissions *permissions)
{
    const struct permissions *access = &permissions->access;
    const uint32_t fields[] = {permissions->type, access->uid, access->gid};
    uint64_t hash =
        XXH3_64bits_withSeed(access->acl, access->acl_len, XXH3_64bits(fields, sizeof fields));

    return XXH3_64bits_withSeed(permissions->default_acl, permissions->default_acl_len, hash);
}

bool permissions_are_closed(uint32_t type, uint32_t mode)
{
    return (mode & (S_ISDIR(type) ? S_IXOTH : S_IROTH)) == 0;
}

bool permissions_of_host(struct file_permissions *permissions, struct tree_share share)
{
    if (permissions_stamp(permissions) != share.stamp) {
        return true;
    }
    permissions_chmod(&permissions->access, permissions->access.mode | share.withheld);
    return !share.is_created;
}

static void create(const struct permissions_case *name, struct file_permissions *out)
{
    *out = *name->parent;
    out->type = name->type;
    permissions_set_mode(&out->access, name->tree_mode);
    if (!S_ISLNK(name->type)) {
        permissions_merge(&out->access, /* old */ NULL,
                          &(struct buffer){.data = out->default_acl, .len = out->default_acl_len});
    }
    if (!S_ISDIR(name->type)) {
        out->default_acl_len = 0;
    }
}

/* Starts from the host's permissions, or from those of a new name. Returns tree_share.is_created. */
static bool choose_base(const struct permissions_case *name, struct file_permissions *out)
{
    if (name->host->type != name->type) {
        create(name, out);
        return true;
    }
    *out = *name->host;
    /* The host may rely on a directory that has always been closed. */
    if (permissions_of_host(out, name->share) || name->holds_host_files) {
        return false;
    }
    if (name->share.is_closed && permissions_are_closed(out->type, out->access.mode) &&
        !permissions_are_closed(name->type, name->tree_mode)) {
        create(name, out);
        out->access.uid = name->host->access.uid;
        out->access.gid = name->host->access.gid;
    }
    return true;
}

static void follow_execute(struct permissions *access, uint32_t tree_mode)
{
    uint32_t mode = access->mode;

    if (((mode ^ tree_mode) & S_IXUSR) != 0) {
        permissions_chmod(access,
                          (tree_mode & S_IXUSR) != 0 ? mode | (mode & READ) >> 2 : mode & ~EXECUTE);
    }
}

/* As with chown(2), a program does not go on to run as its new owner. */
static void give_to(struct file_permissions *permissions, struct owner owner)
{
    struct permissions *access = &permissions->access;
    uint32_t gid = owner.gid != PERMISSIONS_NO_ID ? owner.gid : access->gid;

    if (!S_ISDIR(permissions->type) && (access->uid != owner.uid || access->gid != gid)) {
        access->mode &= ACCESSPERMS;
    }
    access->uid = owner.uid;
    access->gid = gid;
}

/* Returns the bits that the name loses if the tree lacks them. What the tree has taken from a new directory stays taken
 * when the host begins to use that directory. */
static uint32_t bits_of_tree(const struct permissions_case *name, struct tree_share share)
{
    if (share.is_created) {
        return ACCESSPERMS;
    }
    bool is_untouched = permissions_stamp(name->host) == name->share.stamp;
    return (is_untouched ? name->share.withheld : 0) | (share.is_closed ? S_IRWXO : 0);
}

struct tree_share permissions_choose(const struct permissions_case *name,
                                     struct file_permissions *out)
{
    struct tree_share share = {.is_created = choose_base(name, out),
                               .is_closed = permissions_are_closed(name->type, name->tree_mode)};

    if (S_ISREG(name->type) && !name->is_rendered_over_original) {
        follow_execute(&out->access, name->tree_mode);
    }
    share.withheld = out->access.mode & ~name->tree_mode & bits_of_tree(name, share);
    if (share.withheld != 0) {
        permissions_chmod(&out->access, out->access.mode & ~share.withheld);
    }
    if (name->owner != NULL) {
        give_to(out, *name->owner);
    }
    return share;
}

bool permissions_widen(const struct file_permissions *before, const struct file_permissions *after)
{
    struct permissions same_owner = after->access;

    same_owner.uid = before->access.uid;
    same_owner.gid = before->access.gid;
    return (after->access.mode & ~before->access.mode & ACCESSPERMS) != 0 ||
           permissions_withdraws(&same_owner, &before->access, S_IRWXO);
}

void permissions_limit(struct file_permissions *rendered, const struct file_permissions *original,
                       struct owner agent)
{
    if (!S_ISREG(rendered->type) || !S_ISREG(original->type) ||
        !permissions_widen(original, rendered)) {
        return;
    }
    const struct permissions made = rendered->access;
    *rendered = *original;
    permissions_chmod(&rendered->access, original->access.mode & made.mode);
    give_to(rendered,
            (struct owner){.uid = made.uid != agent.uid ? made.uid : original->access.uid,
                           .gid = made.gid != agent.gid ? made.gid : original->access.gid});
}

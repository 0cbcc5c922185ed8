/* SPDX-License-Identifier: Apache-2.0
 *
 * See permissions.h. A file that has the mode 664 on the host, with `permissions = host`:
 *
 *     tree        644   755   600   644
 *     installed   664   775   660   664
 */
#include "fs/ctl/local/permissions.h"

#include <sys/stat.h>

#include <xxhash.h>

#define EXECUTE ((uint32_t)(S_IXUSR | S_IXGRP | S_IXOTH))
#define READ    ((uint32_t)(S_IRUSR | S_IRGRP | S_IROTH))

uint64_t permissions_stamp(const struct permissions *permissions)
{
    const struct rights *rights = &permissions->rights;
    const uint32_t fields[] = {permissions->type, rights->uid, rights->gid};
    uint64_t hash =
        XXH3_64bits_withSeed(rights->acl, rights->acl_len, XXH3_64bits(fields, sizeof fields));

    return XXH3_64bits_withSeed(permissions->default_acl, permissions->default_acl_len, hash);
}

bool permissions_are_closed(uint32_t type, uint32_t mode)
{
    return (mode & (S_ISDIR(type) ? S_IXOTH : S_IROTH)) == 0;
}

bool permissions_of_host(struct permissions *permissions, struct tree_share share)
{
    if (permissions_stamp(permissions) != share.stamp) {
        return true;
    }
    rights_chmod(&permissions->rights, permissions->rights.mode | share.withheld);
    return !share.is_created;
}

static void create(const struct permissions_case *name, struct permissions *out)
{
    *out = *name->parent;
    out->type = name->type;
    rights_set_mode(&out->rights, name->tree_mode);
    if (!S_ISLNK(name->type)) {
        rights_merge(&out->rights, /* old */ NULL,
                     &(struct buffer){.data = out->default_acl, .len = out->default_acl_len});
    }
    if (!S_ISDIR(name->type)) {
        out->default_acl_len = 0;
    }
}

/* Starts from the host's permissions, or from those of a new name. Returns tree_share.is_created. */
static bool choose_base(const struct permissions_case *name, struct permissions *out)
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
    if (name->share.is_closed && permissions_are_closed(out->type, out->rights.mode) &&
        !permissions_are_closed(name->type, name->tree_mode)) {
        create(name, out);
        out->rights.uid = name->host->rights.uid;
        out->rights.gid = name->host->rights.gid;
    }
    return true;
}

static void follow_execute(struct rights *rights, uint32_t tree_mode)
{
    uint32_t mode = rights->mode;

    if (((mode ^ tree_mode) & S_IXUSR) != 0) {
        rights_chmod(rights,
                     (tree_mode & S_IXUSR) != 0 ? mode | (mode & READ) >> 2 : mode & ~EXECUTE);
    }
}

/* As with chown(2), a program does not go on to run as its new owner. */
static void give_to(struct permissions *permissions, struct owner owner)
{
    struct rights *rights = &permissions->rights;
    uint32_t gid = owner.gid != PERMISSIONS_NO_ID ? owner.gid : rights->gid;

    if (!S_ISDIR(permissions->type) && (rights->uid != owner.uid || rights->gid != gid)) {
        rights->mode &= ACCESSPERMS;
    }
    rights->uid = owner.uid;
    rights->gid = gid;
}

struct tree_share permissions_choose(const struct permissions_case *name, struct permissions *out)
{
    struct tree_share share = {.is_created = choose_base(name, out),
                               .is_closed = permissions_are_closed(name->type, name->tree_mode)};

    if (S_ISREG(name->type) && !name->is_rendered_over_original) {
        follow_execute(&out->rights, name->tree_mode);
    }
    if (share.is_closed) {
        share.withheld = out->rights.mode & ~name->tree_mode & S_IRWXO;
        rights_chmod(&out->rights, out->rights.mode & ~share.withheld);
    }
    if (name->owner != NULL) {
        give_to(out, *name->owner);
    }
    return share;
}

bool permissions_widen(const struct permissions *before, const struct permissions *after)
{
    struct rights same_owner = after->rights;

    same_owner.uid = before->rights.uid;
    same_owner.gid = before->rights.gid;
    return (after->rights.mode & ~before->rights.mode & ACCESSPERMS) != 0 ||
           rights_withdraws(&same_owner, &before->rights, S_IRWXO);
}

void permissions_limit(struct permissions *rendered, const struct permissions *original,
                       struct owner agent)
{
    if (!S_ISREG(rendered->type) || !S_ISREG(original->type) ||
        !permissions_widen(original, rendered)) {
        return;
    }
    const struct rights made = rendered->rights;
    *rendered = *original;
    rights_chmod(&rendered->rights, original->rights.mode & made.mode);
    give_to(rendered,
            (struct owner){.uid = made.uid != agent.uid ? made.uid : original->rights.uid,
                           .gid = made.gid != agent.gid ? made.gid : original->rights.gid});
}

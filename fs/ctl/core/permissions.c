/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes the permissions of a copy, and writes them onto local files. See permissions.h.
 */
#include "fs/ctl/core/permissions.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#define RWX         7u
#define ENTRIES_MAX (POSIX_ACL_BYTES_MAX / 8u)
#define NO_ID       UINT32_MAX /* no user or group has this id */

/* ---- entries ---- */

/* Returns the permissions that all entries with one of these tags have in common. */
static unsigned common_perms(const struct permissions *permissions, unsigned tags)
{
    struct posix_acl_entry entry;
    unsigned perms = RWX;

    for (size_t at = 0; posix_acl_next(permissions->acl, permissions->acl_len, &at, &entry);) {
        perms &= (entry.tag & tags) != 0 ? entry.perms : RWX;
    }
    return perms;
}

/* Like common_perms, for entries that the mask limits. */
static unsigned masked_perms(const struct permissions *permissions, unsigned tags)
{
    struct posix_acl_entry entry;
    unsigned mask = common_perms(permissions, POSIX_ACL_MASK);
    unsigned perms = RWX;

    for (size_t at = 0; posix_acl_next(permissions->acl, permissions->acl_len, &at, &entry);) {
        perms &= (entry.tag & tags) != 0 ? entry.perms & mask : RWX;
    }
    return perms;
}

uint32_t permissions_class_bits(const struct permissions *permissions)
{
    return (permissions->mode & (S_IRWXU | S_IRWXO)) |
           masked_perms(permissions, POSIX_ACL_OWNING_GROUP) << 3;
}

static void take_acl(struct permissions *permissions, const uint8_t *acl, size_t len)
{
    bool has_more = false;

    memmove(permissions->acl, acl, len);
    permissions->acl_len = len;
    permissions->mode =
        (permissions->mode & ~(uint32_t)ACCESSPERMS) | posix_acl_mode(acl, len, &has_more);
}

static void take_bits(struct permissions *permissions, uint32_t bits)
{
    permissions->mode = (permissions->mode & ~(uint32_t)ACCESSPERMS) | (bits & ACCESSPERMS);
    permissions->acl_len = posix_acl_of_mode(permissions->mode, permissions->acl);
}

static void set_perms(struct permissions *permissions, enum posix_acl_tag tag, unsigned perms)
{
    posix_acl_set(permissions->acl, permissions->acl_len, tag, perms & RWX);
    take_acl(permissions, permissions->acl, permissions->acl_len);
}

/* ---- questions ---- */

void permissions_init(struct permissions *permissions, const struct subtree_node *node)
{
    permissions->mode = subtree_shown_mode(node);
    permissions->uid = node->attr.uid;
    permissions->gid = node->attr.gid;
    if (node->acl.len != 0) {
        take_acl(permissions, node->acl.data, node->acl.len);
    } else {
        take_bits(permissions, permissions->mode);
    }
}

bool permissions_has_acl(const struct permissions *permissions)
{
    bool has_more = false;

    (void)posix_acl_mode(permissions->acl, permissions->acl_len, &has_more);
    return has_more;
}

bool permissions_has_same_acl(const struct permissions *a, const struct permissions *b)
{
    if (!permissions_has_acl(a) || !permissions_has_acl(b)) {
        return permissions_has_acl(a) == permissions_has_acl(b);
    }
    struct permissions changed = *a;
    posix_acl_show(changed.acl, changed.acl_len, b->mode, /* read_searches */ false);
    return a->acl_len == b->acl_len && memcmp(changed.acl, b->acl, b->acl_len) == 0;
}

bool permissions_grants(const struct permissions *permissions, const struct posix_user *user,
                        unsigned access)
{
    return user->uid == permissions->uid ? (access & ~(permissions->mode >> 6)) == 0
                                         : posix_acl_grants(permissions->acl, permissions->acl_len,
                                                            permissions->gid, user, access);
}

/* Returns a user to whom this entry applies, and no other entry. */
static struct posix_user user_of(const struct permissions *permissions,
                                 const struct posix_acl_entry *entry)
{
    struct posix_user user = {.uid = NO_ID, .gid = NO_ID};

    if (entry->tag == POSIX_ACL_OWNER || entry->tag == POSIX_ACL_USER) {
        user.uid = entry->tag == POSIX_ACL_USER ? entry->id : permissions->uid;
    } else if (entry->tag == POSIX_ACL_OWNING_GROUP || entry->tag == POSIX_ACL_GROUP) {
        user.gid = entry->tag == POSIX_ACL_GROUP ? entry->id : permissions->gid;
    }
    return user;
}

static bool loses(const struct posix_user *user, const struct permissions *before,
                  const struct permissions *after, unsigned access)
{
    for (unsigned bit = X_OK; bit <= R_OK; bit <<= 1) {
        if ((access & bit) != 0 && permissions_grants(before, user, bit) &&
            !permissions_grants(after, user, bit)) {
            return user->uid != 0 && user->uid != after->uid;
        }
    }
    return false;
}

/* Lists the groups that have an entry, and returns their number. */
static size_t list_groups(const struct permissions *permissions, uint32_t out[static ENTRIES_MAX])
{
    struct posix_acl_entry entry;
    size_t count = 0;

    for (size_t at = 0; posix_acl_next(permissions->acl, permissions->acl_len, &at, &entry);) {
        out[count] = user_of(permissions, &entry).gid;
        count += out[count] != NO_ID ? 1 : 0;
    }
    return count;
}

/* True if one of the users that `named` tells apart loses a bit of `access`. Their groups are not known, so each user is
 * tried without groups and with all that mattered before. */
static bool has_loser(const struct permissions *named, const struct permissions *before,
                      const struct permissions *after, unsigned access)
{
    struct posix_acl_entry entry;
    uint32_t groups[ENTRIES_MAX];
    size_t count = list_groups(before, groups);

    for (size_t at = 0; posix_acl_next(named->acl, named->acl_len, &at, &entry);) {
        const struct posix_user user = user_of(named, &entry);
        const struct posix_user member = {
            .uid = user.uid, .gid = user.gid, .groups = groups, .group_count = count};
        if (loses(&user, before, after, access) || loses(&member, before, after, access)) {
            return true;
        }
    }
    return false;
}

bool permissions_withdraws(const struct permissions *before, const struct permissions *after,
                           unsigned access)
{
    return has_loser(before, before, after, access) || has_loser(after, before, after, access);
}

/* ---- changes ---- */

void permissions_chmod(struct permissions *permissions, uint32_t bits)
{
    set_perms(permissions, POSIX_ACL_OWNER, bits >> 6);
    set_perms(permissions,
              permissions_has_acl(permissions) ? POSIX_ACL_MASK : POSIX_ACL_OWNING_GROUP,
              bits >> 3);
    set_perms(permissions, POSIX_ACL_OTHER, bits);
}

void permissions_set_mode(struct permissions *permissions, uint32_t mode)
{
    permissions->mode = mode;
    take_bits(permissions, mode);
}

/* The members of the old group become others. The members of the new group might have been others, or in any group. */
bool permissions_change_group(struct permissions *permissions, uint32_t gid)
{
    uint32_t before = permissions_class_bits(permissions);
    unsigned other = permissions->mode & masked_perms(permissions, POSIX_ACL_OWNING_GROUP);

    if (gid != permissions->gid) {
        permissions->gid = gid;
        set_perms(permissions, POSIX_ACL_OWNING_GROUP,
                  other & masked_perms(permissions, POSIX_ACL_GROUP));
        set_perms(permissions, POSIX_ACL_OTHER, other);
    }
    return permissions_class_bits(permissions) != before;
}

/* A named user becomes a member of the group, or one of the others. The members of a named group become others. */
void permissions_drop_acl(struct permissions *permissions)
{
    unsigned group = masked_perms(permissions, POSIX_ACL_OWNING_GROUP | POSIX_ACL_USER);
    unsigned other =
        permissions->mode & masked_perms(permissions, POSIX_ACL_USER | POSIX_ACL_GROUP);

    take_bits(permissions, (permissions->mode & S_IRWXU) | group << 3 | other);
}

/* Takes the ACL of `old`, and sets its entries for owner, group and others to these bits. */
static void keep_acl(struct permissions *permissions, const struct permissions *old, uint32_t bits)
{
    uint32_t old_bits = permissions_class_bits(old);
    uint32_t unmasked = old_bits | common_perms(old, POSIX_ACL_OWNING_GROUP) << 3;
    unsigned mask = ((old->mode & ~old_bits) | bits) >> 3 & RWX;

    take_acl(permissions, old->acl, old->acl_len);
    if (bits == old_bits || bits == unmasked) {
        return;
    }
    set_perms(permissions, POSIX_ACL_OWNER, bits >> 6);
    set_perms(permissions, POSIX_ACL_OWNING_GROUP, bits >> 3);
    set_perms(permissions, POSIX_ACL_OTHER, bits);
    /* Linux ignores an ACL whose mask is empty, so the users that it shuts out would count as others. */
    if (mask != 0 || (bits & S_IRWXO) == 0) {
        set_perms(permissions, POSIX_ACL_MASK, mask);
    }
}

void permissions_merge(struct permissions *permissions, const struct permissions *old,
                       const struct buffer *default_acl)
{
    uint32_t bits = permissions->mode & ACCESSPERMS;

    if (permissions_has_acl(permissions)) {
        return;
    }
    if (default_acl->len != 0) {
        take_acl(permissions, default_acl->data, default_acl->len);
    }
    if (old == NULL) {
        permissions_chmod(permissions, permissions->mode & bits);
        return;
    }
    bits &= permissions_class_bits(permissions) | permissions_class_bits(old);
    if (permissions_has_acl(old)) {
        keep_acl(permissions, old, bits);
    } else {
        take_bits(permissions, bits);
    }
}

/* ---- local files ---- */

bool permissions_read_local(const char *path, struct buffer *out)
{
    uint8_t acl[POSIX_ACL_BYTES_MAX];
    ssize_t len = getxattr(path, POSIX_ACL_ACCESS, acl, sizeof acl);

    buffer_clear(out);
    if (len < 0) {
        return errno == ENODATA || errno == ENOTSUP;
    }
    if (!posix_acl_is_valid(acl, (size_t)len)) {
        errno = EINVAL;
        return false;
    }
    buffer_append(out, acl, (size_t)len);
    return true;
}

/* A refusal is no error. Only root may give a file away, and not even root can use an id that has no mapping in its user
 * namespace. */
static bool try_chown(const char *path, uid_t uid, gid_t gid)
{
    return lchown(path, uid, gid) == 0 || errno == EPERM || errno == EINVAL;
}

/* Sets the ACL, or else a narrower mode. */
static bool write_acl(const char *path, struct permissions *permissions, bool *out_lost_acl)
{
    if (permissions_has_acl(permissions) &&
        setxattr(path, POSIX_ACL_ACCESS, permissions->acl, permissions->acl_len, 0) == 0) {
        return true;
    }
    *out_lost_acl = *out_lost_acl || permissions_has_acl(permissions);
    permissions_drop_acl(permissions);
    return chmod(path, permissions->mode & ACCESSPERMS) == 0;
}

/* The group comes first, because the mode depends on it. The owner comes last, because root without CAP_FOWNER can
 * change only its own files. */
bool permissions_write_local(const char *path, struct permissions *permissions,
                             const struct buffer *default_acl, bool *out_lost_acl)
{
    struct stat status;

    if (!try_chown(path, (uid_t)-1, permissions->gid) || lstat(path, &status) != 0) {
        return false;
    }
    (void)permissions_change_group(permissions, status.st_gid);
    if (S_ISDIR(status.st_mode) && default_acl->len != 0) {
        (void)setxattr(path, POSIX_ACL_DEFAULT, default_acl->data, default_acl->len, 0);
    }
    return (S_ISLNK(status.st_mode) || write_acl(path, permissions, out_lost_acl)) &&
           try_chown(path, permissions->uid, (gid_t)-1);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Computes the rights of a copy, and writes them onto local files. See rights.h.
 */
#include "fs/ctl/core/rights.h"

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
static unsigned common_perms(const struct rights *rights, unsigned tags)
{
    struct posix_acl_entry entry;
    unsigned perms = RWX;

    for (size_t at = 0; posix_acl_next(rights->acl, rights->acl_len, &at, &entry);) {
        perms &= (entry.tag & tags) != 0 ? entry.perms : RWX;
    }
    return perms;
}

/* Like common_perms, for entries that the mask limits. */
static unsigned masked_perms(const struct rights *rights, unsigned tags)
{
    struct posix_acl_entry entry;
    unsigned mask = common_perms(rights, POSIX_ACL_MASK);
    unsigned perms = RWX;

    for (size_t at = 0; posix_acl_next(rights->acl, rights->acl_len, &at, &entry);) {
        perms &= (entry.tag & tags) != 0 ? entry.perms & mask : RWX;
    }
    return perms;
}

uint32_t rights_class_bits(const struct rights *rights)
{
    return (rights->mode & (S_IRWXU | S_IRWXO)) | masked_perms(rights, POSIX_ACL_OWNING_GROUP) << 3;
}

static void take_acl(struct rights *rights, const uint8_t *acl, size_t len)
{
    bool has_more = false;

    memmove(rights->acl, acl, len);
    rights->acl_len = len;
    rights->mode = (rights->mode & ~(uint32_t)ACCESSPERMS) | posix_acl_mode(acl, len, &has_more);
}

static void take_bits(struct rights *rights, uint32_t bits)
{
    rights->mode = (rights->mode & ~(uint32_t)ACCESSPERMS) | (bits & ACCESSPERMS);
    rights->acl_len = posix_acl_of_mode(rights->mode, rights->acl);
}

static void set_perms(struct rights *rights, enum posix_acl_tag tag, unsigned perms)
{
    posix_acl_set(rights->acl, rights->acl_len, tag, perms & RWX);
    take_acl(rights, rights->acl, rights->acl_len);
}

/* ---- questions ---- */

void rights_init(struct rights *rights, const struct subtree_node *node)
{
    rights->mode = subtree_shown_mode(node);
    rights->uid = node->attr.uid;
    rights->gid = node->attr.gid;
    if (node->acl.len != 0) {
        take_acl(rights, node->acl.data, node->acl.len);
    } else {
        take_bits(rights, rights->mode);
    }
}

bool rights_has_acl(const struct rights *rights)
{
    bool has_more = false;

    (void)posix_acl_mode(rights->acl, rights->acl_len, &has_more);
    return has_more;
}

bool rights_has_same_acl(const struct rights *a, const struct rights *b)
{
    if (!rights_has_acl(a) || !rights_has_acl(b)) {
        return rights_has_acl(a) == rights_has_acl(b);
    }
    struct rights changed = *a;
    posix_acl_show(changed.acl, changed.acl_len, b->mode, /* read_searches */ false);
    return a->acl_len == b->acl_len && memcmp(changed.acl, b->acl, b->acl_len) == 0;
}

bool rights_grants(const struct rights *rights, const struct posix_user *user, unsigned access)
{
    return user->uid == rights->uid
               ? (access & ~(rights->mode >> 6)) == 0
               : posix_acl_grants(rights->acl, rights->acl_len, rights->gid, user, access);
}

/* Returns a user to whom this entry applies, and no other entry. */
static struct posix_user user_of(const struct rights *rights, const struct posix_acl_entry *entry)
{
    struct posix_user user = {.uid = NO_ID, .gid = NO_ID};

    if (entry->tag == POSIX_ACL_OWNER || entry->tag == POSIX_ACL_USER) {
        user.uid = entry->tag == POSIX_ACL_USER ? entry->id : rights->uid;
    } else if (entry->tag == POSIX_ACL_OWNING_GROUP || entry->tag == POSIX_ACL_GROUP) {
        user.gid = entry->tag == POSIX_ACL_GROUP ? entry->id : rights->gid;
    }
    return user;
}

static bool loses(const struct posix_user *user, const struct rights *before,
                  const struct rights *after, unsigned access)
{
    for (unsigned bit = X_OK; bit <= R_OK; bit <<= 1) {
        if ((access & bit) != 0 && rights_grants(before, user, bit) &&
            !rights_grants(after, user, bit)) {
            return user->uid != 0 && user->uid != after->uid;
        }
    }
    return false;
}

/* Lists the groups that have an entry, and returns their number. */
static size_t list_groups(const struct rights *rights, uint32_t out[static ENTRIES_MAX])
{
    struct posix_acl_entry entry;
    size_t count = 0;

    for (size_t at = 0; posix_acl_next(rights->acl, rights->acl_len, &at, &entry);) {
        out[count] = user_of(rights, &entry).gid;
        count += out[count] != NO_ID ? 1 : 0;
    }
    return count;
}

/* True if one of the users that `named` tells apart loses a bit of `access`. Their groups are not known, so each user is
 * tried without groups and with all that mattered before. */
static bool has_loser(const struct rights *named, const struct rights *before,
                      const struct rights *after, unsigned access)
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

bool rights_withdraws(const struct rights *before, const struct rights *after, unsigned access)
{
    return has_loser(before, before, after, access) || has_loser(after, before, after, access);
}

/* ---- changes ---- */

void rights_chmod(struct rights *rights, uint32_t bits)
{
    set_perms(rights, POSIX_ACL_OWNER, bits >> 6);
    set_perms(rights, rights_has_acl(rights) ? POSIX_ACL_MASK : POSIX_ACL_OWNING_GROUP, bits >> 3);
    set_perms(rights, POSIX_ACL_OTHER, bits);
}

void rights_set_mode(struct rights *rights, uint32_t mode)
{
    rights->mode = mode;
    take_bits(rights, mode);
}

/* The members of the old group become others. The members of the new group might have been others, or in any group. */
bool rights_change_group(struct rights *rights, uint32_t gid)
{
    uint32_t before = rights_class_bits(rights);
    unsigned other = rights->mode & masked_perms(rights, POSIX_ACL_OWNING_GROUP);

    if (gid != rights->gid) {
        rights->gid = gid;
        set_perms(rights, POSIX_ACL_OWNING_GROUP, other & masked_perms(rights, POSIX_ACL_GROUP));
        set_perms(rights, POSIX_ACL_OTHER, other);
    }
    return rights_class_bits(rights) != before;
}

/* A named user becomes a member of the group, or one of the others. The members of a named group become others. */
void rights_drop_acl(struct rights *rights)
{
    unsigned group = masked_perms(rights, POSIX_ACL_OWNING_GROUP | POSIX_ACL_USER);
    unsigned other = rights->mode & masked_perms(rights, POSIX_ACL_USER | POSIX_ACL_GROUP);

    take_bits(rights, (rights->mode & S_IRWXU) | group << 3 | other);
}

/* Takes the ACL of `old`, and sets its entries for owner, group and others to these bits. */
static void keep_acl(struct rights *rights, const struct rights *old, uint32_t bits)
{
    uint32_t old_bits = rights_class_bits(old);
    uint32_t unmasked = old_bits | common_perms(old, POSIX_ACL_OWNING_GROUP) << 3;
    unsigned mask = ((old->mode & ~old_bits) | bits) >> 3 & RWX;

    take_acl(rights, old->acl, old->acl_len);
    if (bits == old_bits || bits == unmasked) {
        return;
    }
    set_perms(rights, POSIX_ACL_OWNER, bits >> 6);
    set_perms(rights, POSIX_ACL_OWNING_GROUP, bits >> 3);
    set_perms(rights, POSIX_ACL_OTHER, bits);
    /* Linux ignores an ACL whose mask is empty, so the users that it shuts out would count as others. */
    if (mask != 0 || (bits & S_IRWXO) == 0) {
        set_perms(rights, POSIX_ACL_MASK, mask);
    }
}

void rights_merge(struct rights *rights, const struct rights *old, const struct buffer *default_acl)
{
    uint32_t bits = rights->mode & ACCESSPERMS;

    if (rights_has_acl(rights)) {
        return;
    }
    if (default_acl->len != 0) {
        take_acl(rights, default_acl->data, default_acl->len);
    }
    if (old == NULL) {
        rights_chmod(rights, rights->mode & bits);
        return;
    }
    bits &= rights_class_bits(rights) | rights_class_bits(old);
    if (rights_has_acl(old)) {
        keep_acl(rights, old, bits);
    } else {
        take_bits(rights, bits);
    }
}

/* ---- local files ---- */

bool rights_read_local(const char *path, struct buffer *out)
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
    return buffer_append(out, acl, (size_t)len) == ERR_OK;
}

/* A refusal is no error. Only root may give a file away, and not even root can use an id that has no mapping in its user
 * namespace. */
static bool try_chown(const char *path, uid_t uid, gid_t gid)
{
    return lchown(path, uid, gid) == 0 || errno == EPERM || errno == EINVAL;
}

/* Sets the ACL, or else a narrower mode. */
static bool write_acl(const char *path, struct rights *rights, bool *out_lost_acl)
{
    if (rights_has_acl(rights) &&
        setxattr(path, POSIX_ACL_ACCESS, rights->acl, rights->acl_len, 0) == 0) {
        return true;
    }
    *out_lost_acl = *out_lost_acl || rights_has_acl(rights);
    rights_drop_acl(rights);
    return chmod(path, rights->mode & ACCESSPERMS) == 0;
}

/* The group comes first, because the mode depends on it. The owner comes last, because root without CAP_FOWNER can
 * change only its own files. */
bool rights_write_local(const char *path, struct rights *rights, const struct buffer *default_acl,
                        bool *out_lost_acl)
{
    struct stat status;

    if (!try_chown(path, (uid_t)-1, rights->gid) || lstat(path, &status) != 0) {
        return false;
    }
    (void)rights_change_group(rights, status.st_gid);
    if (S_ISDIR(status.st_mode) && default_acl->len != 0) {
        (void)setxattr(path, POSIX_ACL_DEFAULT, default_acl->data, default_acl->len, 0);
    }
    return (S_ISLNK(status.st_mode) || write_acl(path, rights, out_lost_acl)) &&
           try_chown(path, rights->uid, (gid_t)-1);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and evaluates POSIX ACLs, following acl(5) and Linux's fs/posix_acl.c.
 *
 * An ACL is le32 version, then entries of le16 tag, le16 permissions, le32 user or group.
 */
#include "common/node/posix_acl.h"

#include <endian.h>
#include <string.h>
#include <unistd.h>

#include "common/base/check.h"

#define ACL_VERSION 2u
#define HEAD_BYTES  4u
#define ENTRY_BYTES 8u
#define PERMS       7u

bool posix_user_is_member(const struct posix_user *user, uint32_t gid)
{
    bool is_member = user->gid == gid;

    for (size_t i = 0; i < user->group_count && !is_member; i++) {
        is_member = user->groups[i] == gid;
    }
    return is_member;
}

bool posix_acl_next(const uint8_t *acl, size_t len, size_t *at, struct posix_acl_entry *out)
{
    if (*at == 0) {
        *at = HEAD_BYTES;
    }
    if (*at >= len) {
        return false;
    }
    CHECK_OP(len - *at, >=, ENTRY_BYTES);
    memcpy(&out->tag, acl + *at, sizeof(out->tag));
    memcpy(&out->perms, acl + *at + 2, sizeof(out->perms));
    memcpy(&out->id, acl + *at + 4, sizeof(out->id));
    *out = (struct posix_acl_entry){le16toh(out->tag), le16toh(out->perms), le32toh(out->id)};
    *at += ENTRY_BYTES;
    return true;
}

/* Returns the tags that may follow `tag`, or that may come first if `tag` is 0. An ACL with named users or groups must
 * have a mask entry. */
static unsigned tags_after(unsigned tag, bool has_users)
{
    switch (tag) {
    case 0:
        return POSIX_ACL_OWNER;
    case POSIX_ACL_OWNER:
    case POSIX_ACL_USER:
        return POSIX_ACL_USER | POSIX_ACL_OWNING_GROUP;
    case POSIX_ACL_OWNING_GROUP:
        return POSIX_ACL_GROUP | POSIX_ACL_MASK | (has_users ? 0u : POSIX_ACL_OTHER);
    case POSIX_ACL_GROUP:
        return POSIX_ACL_GROUP | POSIX_ACL_MASK;
    case POSIX_ACL_MASK:
        return POSIX_ACL_OTHER;
    default:
        return 0;
    }
}

bool posix_acl_is_valid(const uint8_t *acl, size_t len)
{
    struct posix_acl_entry entry;
    uint32_t version = 0;
    unsigned before = 0;
    bool has_users = false;

    if (len < HEAD_BYTES || len > POSIX_ACL_BYTES_MAX || (len - HEAD_BYTES) % ENTRY_BYTES != 0) {
        return false;
    }
    memcpy(&version, acl, sizeof(version));
    for (size_t at = 0; posix_acl_next(acl, len, &at, &entry);) {
        bool is_one_tag = (entry.tag & (entry.tag - 1u)) == 0;
        if (!is_one_tag || (entry.tag & tags_after(before, has_users)) == 0 ||
            entry.perms > PERMS) {
            return false;
        }
        has_users = has_users || entry.tag == POSIX_ACL_USER;
        before = entry.tag;
    }
    return le32toh(version) == ACL_VERSION && before == POSIX_ACL_OTHER;
}

/* Returns the position of an ACL entry's permission bits within a mode. The tag must not be that of a named user or
 * group. */
static unsigned shift_of(uint16_t tag)
{
    if (tag == POSIX_ACL_OWNER) {
        return 6;
    }
    return tag == POSIX_ACL_OTHER ? 0 : 3;
}

uint32_t posix_acl_mode(const uint8_t *acl, size_t len, bool *out_more)
{
    struct posix_acl_entry entry;
    uint32_t mode = 0;

    *out_more = false;
    for (size_t at = 0; posix_acl_next(acl, len, &at, &entry);) {
        if (entry.tag == POSIX_ACL_MASK) {
            mode &= ~(PERMS << 3); /* the mask replaces the owning group's bits */
        }
        if (entry.tag != POSIX_ACL_USER && entry.tag != POSIX_ACL_GROUP) {
            mode |= (uint32_t)entry.perms << shift_of(entry.tag);
        }
        *out_more =
            *out_more || (entry.tag & (POSIX_ACL_USER | POSIX_ACL_GROUP | POSIX_ACL_MASK)) != 0;
    }
    return mode;
}

/* Sets the permissions of the entry that ends at `at`. */
static void put_perms(uint8_t *acl, size_t at, unsigned perms)
{
    uint16_t stored = htole16((uint16_t)perms);

    memcpy(acl + at - ENTRY_BYTES + 2, &stored, sizeof(stored));
}

size_t posix_acl_of_mode(uint32_t mode, uint8_t *out)
{
    static const uint8_t tags[] = {POSIX_ACL_OWNER, POSIX_ACL_OWNING_GROUP, POSIX_ACL_OTHER};
    size_t len = HEAD_BYTES;

    memcpy(out, (const uint8_t[HEAD_BYTES]){ACL_VERSION}, HEAD_BYTES);
    for (size_t i = 0; i < sizeof tags; i++) {
        const uint8_t entry[ENTRY_BYTES] = {tags[i], 0, 0, 0, 0xff, 0xff, 0xff, 0xff};
        memcpy(out + len, entry, ENTRY_BYTES);
        len += ENTRY_BYTES;
        put_perms(out, len, mode >> shift_of(tags[i]) & PERMS);
    }
    return len;
}

void posix_acl_set(uint8_t *acl, size_t len, enum posix_acl_tag tag, unsigned perms)
{
    struct posix_acl_entry entry;

    for (size_t at = 0; posix_acl_next(acl, len, &at, &entry);) {
        if (entry.tag == tag) {
            put_perms(acl, at, perms);
        }
    }
}

void posix_acl_show(uint8_t *acl, size_t len, uint32_t mode, bool read_searches)
{
    struct posix_acl_entry entry;

    for (size_t at = 0; posix_acl_next(acl, len, &at, &entry);) {
        unsigned perms = (entry.tag & (POSIX_ACL_OWNER | POSIX_ACL_MASK | POSIX_ACL_OTHER)) != 0
                             ? mode >> shift_of(entry.tag) & PERMS
                             : entry.perms;
        if (read_searches && (perms & R_OK) != 0) {
            perms |= X_OK;
        }
        put_perms(acl, at, perms);
    }
}

/* As in acl(5), one of the user's groups must grant all of `wanted`. Permissions of different groups are not
 * combined. */
bool posix_acl_grants(const uint8_t *acl, size_t len, uint32_t gid, const struct posix_user *user,
                      unsigned wanted)
{
    struct posix_acl_entry entry;
    unsigned granted = 0; /* permissions granted to the user or to one of the user's groups */
    bool is_user = false;
    bool is_member = false;

    for (size_t at = 0; posix_acl_next(acl, len, &at, &entry);) {
        bool is_group = (entry.tag == POSIX_ACL_OWNING_GROUP && posix_user_is_member(user, gid)) ||
                        (entry.tag == POSIX_ACL_GROUP && posix_user_is_member(user, entry.id));
        if (entry.tag == POSIX_ACL_USER && entry.id == user->uid) {
            is_user = true;
            granted = entry.perms;
        } else if (is_group && !is_user) {
            is_member = true;
            granted = (wanted & ~(unsigned)entry.perms) == 0 ? entry.perms : granted;
        } else if (entry.tag == POSIX_ACL_MASK) {
            granted &= entry.perms;
        } else if (entry.tag == POSIX_ACL_OTHER && !is_user && !is_member) {
            granted = entry.perms;
        }
    }
    return (wanted & ~granted) == 0;
}

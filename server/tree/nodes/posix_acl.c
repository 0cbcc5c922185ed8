/* SPDX-License-Identifier: Apache-2.0
 *
 * Parses and evaluates POSIX ACLs, following acl(5) and Linux's fs/posix_acl.c.
 *
 * An ACL is le32 version, then entries of le16 tag, le16 permissions, le32 user or group.
 */
#include "server/tree/nodes/posix_acl.h"

#include <endian.h>

#include "server/tree/tree_internal.h"

#define ACL_VERSION 2u
#define HEAD_BYTES  4u
#define ENTRY_BYTES 8u
#define PERMS       7u

enum tag {
    TAG_OWNER = 0x01,
    TAG_USER = 0x02,
    TAG_OWNING_GROUP = 0x04,
    TAG_GROUP = 0x08,
    TAG_MASK = 0x10,
    TAG_OTHER = 0x20,
};

struct entry {
    uint16_t tag;
    uint16_t perms;
    uint32_t id;
};

/* Reads the next ACL entry. Returns false at the end. */
static bool next(const uint8_t *acl, size_t len, size_t *at, struct entry *out)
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
    *out = (struct entry){le16toh(out->tag), le16toh(out->perms), le32toh(out->id)};
    *at += ENTRY_BYTES;
    return true;
}

/* Returns the tags that may follow `tag`, or that may come first if `tag` is 0. An ACL with named users or groups must
 * have a mask entry. */
static unsigned tags_after(unsigned tag, bool has_users)
{
    switch (tag) {
    case 0:
        return TAG_OWNER;
    case TAG_OWNER:
    case TAG_USER:
        return TAG_USER | TAG_OWNING_GROUP;
    case TAG_OWNING_GROUP:
        return TAG_GROUP | TAG_MASK | (has_users ? 0u : TAG_OTHER);
    case TAG_GROUP:
        return TAG_GROUP | TAG_MASK;
    case TAG_MASK:
        return TAG_OTHER;
    default:
        return 0;
    }
}

bool posix_acl_is_valid(const uint8_t *acl, size_t len)
{
    struct entry entry;
    uint32_t version = 0;
    unsigned before = 0;
    bool has_users = false;

    if (len < HEAD_BYTES || len > POSIX_ACL_BYTES_MAX || (len - HEAD_BYTES) % ENTRY_BYTES != 0) {
        return false;
    }
    memcpy(&version, acl, sizeof(version));
    for (size_t at = 0; next(acl, len, &at, &entry);) {
        bool is_one_tag = (entry.tag & (entry.tag - 1u)) == 0;
        if (!is_one_tag || (entry.tag & tags_after(before, has_users)) == 0 ||
            entry.perms > PERMS) {
            return false;
        }
        has_users = has_users || entry.tag == TAG_USER;
        before = entry.tag;
    }
    return le32toh(version) == ACL_VERSION && before == TAG_OTHER;
}

/* Returns the position of an ACL entry's permission bits within a mode. The tag must not be that of a named user or
 * group. */
static unsigned shift_of(uint16_t tag)
{
    if (tag == TAG_OWNER) {
        return 6;
    }
    return tag == TAG_OTHER ? 0 : 3;
}

uint32_t posix_acl_mode(const uint8_t *acl, size_t len, bool *out_more)
{
    struct entry entry;
    uint32_t mode = 0;

    *out_more = false;
    for (size_t at = 0; next(acl, len, &at, &entry);) {
        if (entry.tag == TAG_MASK) {
            mode &= ~(PERMS << 3); /* the mask replaces the owning group's bits */
        }
        if (entry.tag != TAG_USER && entry.tag != TAG_GROUP) {
            mode |= (uint32_t)entry.perms << shift_of(entry.tag);
        }
        *out_more = *out_more || (entry.tag & (TAG_USER | TAG_GROUP | TAG_MASK)) != 0;
    }
    return mode;
}

void posix_acl_show(uint8_t *acl, size_t len, uint32_t mode, bool read_searches)
{
    struct entry entry;

    for (size_t at = 0; next(acl, len, &at, &entry);) {
        unsigned perms = (entry.tag & (TAG_OWNER | TAG_MASK | TAG_OTHER)) != 0
                             ? mode >> shift_of(entry.tag) & PERMS
                             : entry.perms;
        if (read_searches && (perms & ACCESS_READ) != 0) {
            perms |= ACCESS_SEARCH;
        }
        entry.perms = htole16((uint16_t)perms);
        memcpy(acl + at - ENTRY_BYTES + 2, &entry.perms, sizeof(entry.perms));
    }
}

/* As in acl(5), one of the user's groups must grant all of `wanted`. Permissions of different groups are not
 * combined. */
bool posix_acl_grants(const uint8_t *acl, size_t len, uint32_t gid, const struct tree_identity *who,
                      unsigned wanted)
{
    struct entry entry;
    unsigned granted = 0; /* rights granted to the user or to one of the user's groups */
    bool is_user = false;
    bool is_member = false;

    for (size_t at = 0; next(acl, len, &at, &entry);) {
        bool is_group = (entry.tag == TAG_OWNING_GROUP && access_in_group(who, gid)) ||
                        (entry.tag == TAG_GROUP && access_in_group(who, entry.id));
        if (entry.tag == TAG_USER && entry.id == who->uid) {
            is_user = true;
            granted = entry.perms;
        } else if (is_group && !is_user) {
            is_member = true;
            granted = (wanted & ~(unsigned)entry.perms) == 0 ? entry.perms : granted;
        } else if (entry.tag == TAG_MASK) {
            granted &= entry.perms;
        } else if (entry.tag == TAG_OTHER && !is_user && !is_member) {
            granted = entry.perms;
        }
    }
    return (wanted & ~granted) == 0;
}

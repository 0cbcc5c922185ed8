/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides whether a change of owner, group or mode may be deferred, and stores such a change with the pending content.
 */
#include "fs/mount/files/rights.h"

#include <endian.h>
#include <fcntl.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <string.h>
#include <sys/stat.h>

#include "common/base/check.h"
#include "common/base/version.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/files/publish_internal.h"

/* Returns the owner, group and mode that the node will have once `rights` are committed, as far as this host knows. */
static struct rights merge(const struct rights *rights, const Wire__Attr *attr)
{
    unsigned newer = rights->known.none_set ? attr->rights_set : 0;
    newer |= attr->mode != rights->known.mode ? RIGHTS_SET_MODE : 0;
    newer |= attr->uid != rights->known.uid ? RIGHTS_SET_UID : 0;
    newer |= attr->gid != rights->known.gid ? RIGHTS_SET_GID : 0;
    return (struct rights){.mode = (newer & RIGHTS_SET_MODE) != 0 ? attr->mode : rights->mode,
                           .uid = (newer & RIGHTS_SET_UID) != 0 ? attr->uid : rights->uid,
                           .gid = (newer & RIGHTS_SET_GID) != 0 ? attr->gid : rights->gid};
}

/* True if the deferred owner or mode still differs from the committed attributes. */
static bool are_deferred(const struct rights *rights, const Wire__Attr *attr)
{
    if (!rights->are_set || (rights->are_ahead && rights->aversion != attr->aversion)) {
        return false;
    }
    const struct rights merged = merge(rights, attr);
    return merged.mode != attr->mode || merged.uid != attr->uid || merged.gid != attr->gid;
}

/* The newest deferred rights; NULL if the node's committed rights apply. */
static struct rights *find_deferred(const struct inode *inode)
{
    struct publish *publish = inode->publish;
    if (publish != NULL && are_deferred(&publish->pending.rights, &inode->attr)) {
        return &publish->pending.rights;
    }
    return publish != NULL && are_deferred(&publish->sent.rights, &inode->attr)
               ? &publish->sent.rights
               : NULL;
}

struct rights rights_of(const struct inode *inode)
{
    const struct rights *rights = find_deferred(inode);
    const Wire__Attr *attr = &inode->attr;
    return rights != NULL ? merge(rights, attr)
                          : (struct rights){.mode = attr->mode, .uid = attr->uid, .gid = attr->gid};
}

bool rights_are_deferred(const struct inode *inode)
{
    return find_deferred(inode) != NULL;
}

bool rights_are_alone(const struct inode *inode)
{
    const struct publish *publish = inode->publish;
    return publish != NULL && patch_is_empty(&publish->pending.patch) &&
           patch_is_empty(&publish->sent.patch) &&
           (publish->pending.rights.are_set || publish->in_flight);
}

void rights_to_wire(const struct rights *rights, Wire__Address *at, struct rights_op *out)
{
    out->known = *WIRE(Rights, rights, .mode = rights->known.mode, .uid = rights->known.uid,
                       .gid = rights->known.gid, .none_set = rights->known.none_set);
    out->setattr = *WIRE(SetattrOp, setattr_op, .at = at, .set_mode = true, .mode = rights->mode,
                         .set_uid = true, .uid = rights->uid, .set_gid = true, .gid = rights->gid,
                         .yields = &out->known);
}

void rights_send_first(struct inode *inode, Wire__Address *at, struct rights_op *out)
{
    struct rights *rights = find_deferred(inode);
    CHECK(rights != NULL);
    rights->are_ahead = true;
    rights->aversion = inode->attr.aversion;
    rights_to_wire(rights, at, out);
}

void rights_undo_send_first(struct inode *inode)
{
    struct rights *rights = find_deferred(inode);
    if (rights != NULL) {
        rights->are_ahead = false;
    }
}

bool rights_take_acl(struct rights *rights, const void *acl, size_t len)
{
    struct posix_acl_xattr_header header;
    struct posix_acl_xattr_entry entry;
    uint32_t permissions = 0;
    unsigned tags = 0;
    if (len < sizeof header) {
        return false;
    }
    memcpy(&header, acl, sizeof header);
    /* The entries are sorted by tag, so the mask entry comes after the group entry and overrides it. */
    for (size_t at = sizeof header; at + sizeof entry <= len; at += sizeof entry) {
        memcpy(&entry, (const char *)acl + at, sizeof entry);
        unsigned tag = le16toh(entry.e_tag);
        unsigned shift = tag == ACL_USER_OBJ ? 6 : 3;
        shift = tag == ACL_OTHER ? 0 : shift;
        if (tag != ACL_USER && tag != ACL_GROUP) {
            permissions = (permissions & ~(7u << shift)) | (le16toh(entry.e_perm) & 7u) << shift;
        }
        tags |= le16toh(entry.e_perm) <= 7 ? tag : 0;
    }
    rights->mode = (rights->mode & ~0777u) | permissions;
    return le32toh(header.a_version) == POSIX_ACL_XATTR_VERSION &&
           len == sizeof header + 3 * sizeof entry &&
           tags == (ACL_USER_OBJ | ACL_GROUP_OBJ | ACL_OTHER);
}

/* ---- which changes may wait ---- */

/* True if the process of thread `tid` created the file and has the only handle on it. Changes by other processes are
 * not deferred, because the file might stay open for a long time. */
static bool is_sole_creator(const struct inode *inode, pid_t tid)
{
    const struct handle *handle = inode->handles;
    return handle != NULL && handle->next == NULL && (handle->flags & O_CREAT) != 0 &&
           handle_is_writer(handle) && !handle->dead && handle->opener.tgid != 0 &&
           (handle->opener.tgid == tid || handle->opener.tgid == process_tgid(tid));
}

/* True if the file has never had content, and this host is notified of changes to it. */
static bool is_new(const struct mount *mount, const struct inode *inode)
{
    const Wire__Attr *attr = &inode->attr;
    return attr->kind == WIRE__KIND__KIND_FILE && attr->version == 0 && attr->data_bytes == 0 &&
           attr->rights_set == 0 && !attr->has_xattrs && !inode->gone && inode->promised &&
           !mount->events_missing;
}

/* True if nothing on this host can prevent or delay the next publish. */
static bool will_publish(const struct publish *publish)
{
    return publish == NULL ||
           (!publish->in_flight && publish->unnamed == NULL &&
            !publish->pending.precondition.is_set && publish->pending.refused.err == ERR_OK);
}

/* True if setting `rights` revokes no permission from any user. A change of the group passes only if the current mode
 * grants nothing to "group" and "other", because the change moves users between these two classes. */
static bool removes_no_permission(const struct rights *rights, const Wire__Attr *attr)
{
    bool is_private = (attr->mode & (S_IRWXG | S_IRWXO)) == 0;
    if (is_private && attr->uid == 0) {
        return true; /* Root has access whatever the mode is. */
    }
    return rights->uid == attr->uid && (attr->mode & ~rights->mode) == 0 &&
           (rights->gid == attr->gid || is_private);
}

/* True if the replica accepts changes from this mount without a permission check. */
static bool is_trusted(const struct mount *mount)
{
    return mount_status(mount).trusted && !mount->names_callers;
}

bool rights_defer(struct mount *mount, struct inode *inode, pid_t tid, const struct rights *wanted)
{
    /* A mode with setuid or setgid is never deferred, because these bits grant privileges and each write clears
     * them. */
    bool is_privileged = ((wanted->mode | inode->attr.mode) & (S_ISUID | S_ISGID)) != 0;
    if (!will_publish(inode->publish) || !is_new(mount, inode) || !is_sole_creator(inode, tid) ||
        !removes_no_permission(wanted, &inode->attr) || is_privileged || !is_trusted(mount) ||
        mount_is_without_leader(mount) || mount->feature_level < FEATURE_RIGHTS) {
        return false;
    }
    struct publish *publish = publish_get_or_new(mount, inode);
    if (publish == NULL) {
        return false;
    }
    if (patch_is_empty(&publish->pending.patch)) {
        publish_soon(publish);
    }
    inode->handles->has_rights = true;
    publish->pending.rights = (struct rights){
        .are_set = true,
        .mode = wanted->mode,
        .uid = wanted->uid,
        .gid = wanted->gid,
        .known = {.mode = inode->attr.mode,
                  .uid = inode->attr.uid,
                  .gid = inode->attr.gid,
                  .none_set = mount->feature_level >= FEATURE_NEW_FILES},
    };
    publish_note_change(publish);
    return true;
}

void rights_drop_if_outdated(struct publish *publish)
{
    publish->sent.rights.are_set = are_deferred(&publish->sent.rights, &publish->inode->attr);
}

void rights_apply_locally(struct inode *inode)
{
    const struct rights rights = rights_of(inode);
    inode->attr.mode = rights.mode;
    inode->attr.uid = rights.uid;
    inode->attr.gid = rights.gid;
    if (inode->publish != NULL) {
        inode->publish->pending.rights = (struct rights){0};
        inode->publish->sent.rights = (struct rights){0};
        publish_free_if_done(inode->publish);
    }
}

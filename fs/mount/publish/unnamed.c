/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the state of an O_TMPFILE file with the inode's unpublished changes (publish_internal.h). These changes begin
 * with a truncation, so they are never empty. As a result, inode->publish exists as long as the file has no name.
 */
#include "fs/mount/publish/unnamed.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/limits.h"
#include "common/base/logging.h"
#include "fs/mount/files/handle.h"
#include "fs/mount/publish/publish_internal.h"

struct unnamed {
    bool is_being_named;
    Wire__CreateOp create;
    Wire__Address at;
    char name[NAME_BYTES_SHOWN];
    Wire__XattrOp **xattrs; /* each allocated in one block with its name and value */
    size_t xattr_count;
    size_t xattr_bytes; /* total size of names and values */
};

bool unnamed_is(const struct inode *inode)
{
    return inode->publish != NULL && inode->publish->unnamed != NULL;
}

void unnamed_free(struct unnamed *unnamed)
{
    if (unnamed != NULL) {
        for (size_t i = 0; i < unnamed->xattr_count; i++) {
            free(unnamed->xattrs[i]);
        }
        free(unnamed->xattrs);
        free(unnamed);
    }
}

enum err unnamed_new(struct mount *mount, const Wire__Attr *attr, struct inode **out)
{
    Wire__Attr numbered = *attr;
    numbered.ino = kinode_temporary_nodeid(mount) >> 1;
    struct inode *inode = inode_take(mount, &numbered, 0 /* no promise */, true /* make */);
    if (inode == NULL) {
        return ERR_MEMORY;
    }
    inode->gone = true;
    inode_ref(inode);
    enum err err = publish_set_length(mount, inode, 0);
    if (err == ERR_OK) {
        inode->publish->unnamed = xcalloc(1, sizeof *inode->publish->unnamed);
        *out = inode;
    }
    inode_unref(mount, inode);
    return err;
}

/* Returns the index of the attribute with this name, or xattr_count if there is none. */
static size_t xattr_index(const struct unnamed *unnamed, const char *name)
{
    size_t at = 0;
    while (at < unnamed->xattr_count &&
           (unnamed->xattrs[at]->name.len != strlen(name) ||
            memcmp(unnamed->xattrs[at]->name.data, name, strlen(name)) != 0)) {
        at++;
    }
    return at;
}

/* Moves the ACL out of the list of attributes, because CreateOp has a separate field for it. */
static void move_acl_to_field(struct unnamed *unnamed)
{
    size_t at = xattr_index(unnamed, ACL_OF_USERS);
    if (at < unnamed->xattr_count) {
        Wire__XattrOp *acl = unnamed->xattrs[at];
        unnamed->xattrs[at] = unnamed->xattrs[--unnamed->create.n_xattrs];
        unnamed->xattrs[unnamed->create.n_xattrs] = acl;
        unnamed->create.posix_acl = acl->value;
    }
}

void unnamed_name(const struct inode *inode, uint64_t parent, const char *name, size_t len)
{
    struct unnamed *unnamed = inode->publish->unnamed;
    const Wire__Attr *attr = &inode->attr;
    memcpy(unnamed->name, name, len);
    unnamed->at = *WIRE(Address, address, .ino = parent, .name = wire_bytes(unnamed->name, len));
    unnamed->create =
        *WIRE(CreateOp, create_op, .at = &unnamed->at, .kind = WIRE__KIND__KIND_FILE,
              .mode = attr->mode & ~publish_view(inode).cleared_mode, .uid = attr->uid,
              .gid = attr->gid, .xattrs = unnamed->xattrs, .n_xattrs = unnamed->xattr_count);
    move_acl_to_field(unnamed);
    unnamed->is_being_named = true;
}

const Wire__CreateOp *unnamed_create(const struct unnamed *unnamed)
{
    return unnamed != NULL && unnamed->is_being_named ? &unnamed->create : NULL;
}

enum err unnamed_created(struct publish *publish, const Wire__Answer *answer)
{
    if (answer->parent_attr != NULL) {
        (void)inode_take(publish->mount, answer->parent_attr, answer->grant, false /* make */);
    }
    /* The answer to a resent call has only the ino if another host has removed the file since. */
    Wire__Attr removed = publish->inode->attr;
    removed.ino = answer->removed_ino;
    removed.mzxid = removed.azxid = answer->zxid;
    const Wire__Attr *attr = answer->attr != NULL ? answer->attr : &removed;
    if (attr->ino == 0 || !inode_become(publish->mount, publish->inode, attr)) {
        return ERR_TIMEOUT;
    }
    publish->inode->promised = publish->inode->promised || attr == &removed;
    unnamed_free(publish->unnamed);
    publish->unnamed = NULL;
    publish->wanted = true; /* Publish writes made meanwhile. */
    return ERR_OK;
}

void unnamed_refused(struct publish *publish)
{
    struct change *pending = &publish->pending;
    publish->unnamed->is_being_named = false;
    if (patch_is_empty(&pending->patch)) {
        struct publish_waiter *waiters = pending->waiters;
        *pending = publish->sent;
        pending->waiters = waiters;
        pending->has_lost_session = pending->needs_parts = false;
        publish->sent = (struct change){.waiters = publish->sent.waiters};
    } else if (patch_needs_base(&pending->patch) && publish_collapse(publish) != ERR_OK) {
        publish_note_loss(publish->mount, publish->inode, ERR_MEMORY, false /* is_reported */);
        handle_changes_failed(publish->inode, ERR_MEMORY, true /* blocks */);
    } else {
        pending->patch.truncate_bytes = 0; /* The patch has all data, and the file has no other. */
    }
}

void unnamed_forgotten(struct mount *mount, uint64_t nodeid)
{
    struct inode *inode = kinode_is_temporary(nodeid) ? inode_find(mount, nodeid >> 1) : NULL;
    if (inode != NULL && unnamed_is(inode) && !inode_has_lookups(inode) &&
        !inode->publish->in_flight) {
        publish_forget_pending(inode->publish, ERR_CANCELED, ERR_OK);
    }
}

/* ---- attributes ---- */

const Wire__XattrOp *unnamed_xattr(const struct inode *inode, size_t n)
{
    const struct unnamed *unnamed = inode->publish->unnamed;
    return n < unnamed->xattr_count ? unnamed->xattrs[n] : NULL;
}

static void xattr_add(struct unnamed *unnamed, const char *name, const void *value, size_t len)
{
    unnamed->xattrs =
        xreallocarray(unnamed->xattrs, unnamed->xattr_count + 1, sizeof(Wire__XattrOp *));
    size_t name_len = strlen(name);
    Wire__XattrOp *xattr = xmalloc(sizeof *xattr + name_len + len);
    void *value_copy = mempcpy(xattr + 1, name, name_len);
    memcpy(value_copy, value, len);
    *xattr = *WIRE(XattrOp, xattr_op, .name = wire_bytes(xattr + 1, name_len),
                   .value = wire_bytes(value_copy, len));
    unnamed->xattrs[unnamed->xattr_count++] = xattr;
    unnamed->xattr_bytes += name_len + len;
}

enum err unnamed_set_xattr(const struct inode *inode, const char *name, const void *value,
                           size_t len)
{
    struct unnamed *unnamed = inode->publish->unnamed;
    size_t at = xattr_index(unnamed, name);
    if (unnamed->is_being_named) {
        return ERR_BUSY; /* The attributes are being sent. */
    }
    bool exists = at < unnamed->xattr_count;
    if (value == NULL && !exists) {
        return ERR_XATTR_NONE;
    }
    size_t old_bytes = exists ? strlen(name) + unnamed->xattrs[at]->value.len : 0;
    if (value != NULL && unnamed->xattr_bytes - old_bytes + strlen(name) + len > XATTRS_BYTES_MAX) {
        return ERR_XATTRS_FULL;
    }
    if (value != NULL) {
        xattr_add(unnamed, name, value, len);
    }
    if (exists) {
        unnamed->xattr_bytes -= old_bytes;
        free(unnamed->xattrs[at]);
        unnamed->xattrs[at] = unnamed->xattrs[--unnamed->xattr_count];
    }
    return ERR_OK;
}

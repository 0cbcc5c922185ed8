/* SPDX-License-Identifier: Apache-2.0
 *
 * Creates, extends and ends the file versions that kernel inodes (kinodes) keep for their readers.
 *
 * Invariant 1: a kinode has a version exactly while it has readers. During that time it has no writers.
 *
 * Invariant 2: the handover memory holds the length and hash of each version, so that the next mount process can check
 * whether the file still begins with that version.
 *
 * Invariant 3: the kernel is allowed to cache the attributes of a version only after it has accepted the version's
 * length. Cached attributes must be invalidated when the file changes, and such an invalidation could overtake the
 * reply that carries the length. The kernel would then ignore that reply and read with its old length. The length
 * counts as accepted after two steps. First a reader requests the length. Then the same reader requests it again or
 * closes the file.
 */
#include "fs/mount/files/version.h"

#include <fcntl.h>
#include <string.h>

#include "common/check.h"
#include "fs/mount/files/publish.h"
#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/content.h"
#include "fs/mount/nodes/overlay.h"

/* Sets the content of the kinode's version and takes over the reference to `content`. `is_newest` is true if the
 * content includes all changes made on this host. */
static void set_content(struct mount *mount, const struct inode *inode, struct kinode *kinode,
                        struct content *content, bool is_newest)
{
    const struct publish_view view = publish_view(inode);
    content_unref(kinode->version.content);
    kinode->version.content = content;
    kinode->contents++;
    kinode->version.state = is_newest ? VERSION_CURRENT : VERSION_OLD;
    kinode->version.mtime_ns = is_newest ? view.mtime_ns : inode->attr.mtime_ns;
    kinode->version.ctime_ns = is_newest ? view.ctime_ns : inode->attr.ctime_ns;
    *handover_version_of(mount->handover, kinode->record) = (struct handover_version){
        .bytes = content->len, .hash = content_hash(content, content->len)};
}

static void invalidate(struct mount *mount, const struct inode *inode, const struct kinode *kinode)
{
    if (kinode_has_lookups(inode, kinode)) {
        order_inode(mount, kinode->nodeid, false /* attr_only */);
    }
}

static enum err version_begin(struct mount *mount, struct inode *inode, struct kinode *kinode,
                              uint64_t began_ns)
{
    bool is_newest =
        !publish_is_only_emptied(inode) && publish_replaces_since_ns(inode) <= began_ns;
    struct content *content = is_newest ? publish_content(inode) : publish_replaced_content(inode);
    if (content == NULL) {
        return ERR_MEMORY;
    }
    set_content(mount, inode, kinode, content, is_newest);
    kinode->version.bytes = content->len;
    if (kinode->is_outdated || !is_newest) {
        kinode->is_outdated = true;
        kinode->has_cached_attr = false;
        invalidate(mount, inode, kinode);
    }
    if (!is_newest && inode->named == kinode->nodeid) {
        kinode_drop_other_names(mount, inode, NULL);
    }
    return ERR_OK;
}

static void version_finish(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    if (kinode_is_current(kinode)) {
        inode->pages = true;
    } else {
        kinode->is_outdated = true;
        invalidate(mount, inode, kinode);
    }
    content_unref(kinode->version.content);
    kinode->version = (struct version){.state = VERSION_NONE};
    *handover_version_of(mount->handover, kinode->record) = (struct handover_version){0};
}

static bool is_poller(const struct handle *handle)
{
    return handle->keeps_version && (handle->flags & O_NONBLOCK) != 0;
}

static void count_open(struct handle *handle, struct kinode *kinode, bool keeps_version)
{
    handle->nodeid = kinode->nodeid;
    handle->keeps_version = keeps_version;
    kinode->opens++;
    kinode->readers += keeps_version ? 1 : 0;
    kinode->pollers += is_poller(handle) ? 1 : 0;
    kinode->writers += handle_may_change(handle->flags) ? 1 : 0;
    kinode->reserved_until_ms = 0;
}

enum err version_open(struct mount *mount, struct handle *handle, struct kinode *kinode,
                      uint64_t began_ns)
{
    struct inode *inode = handle->inode;
    bool is_writer = handle_may_change(handle->flags);
    bool keeps_version = !is_writer && kinode->writers == 0 &&
                         !kinode_is_temporary(kinode->nodeid) && !overlay_has(mount, inode);
    if (!keeps_version) {
        version_end(mount, inode, kinode);
    } else if (kinode->version.state == VERSION_NONE) {
        enum err err = version_begin(mount, inode, kinode, began_ns);
        if (err != ERR_OK) {
            return err;
        }
    }
    if (is_writer) {
        kinode_drop_other_names(mount, inode, kinode);
        inode->written_nodeid = kinode->nodeid;
        inode->writer_is_unnamed = inode->writer_is_unnamed && kinode->writers > 0;
    }
    count_open(handle, kinode, keeps_version);
    return ERR_OK;
}

void version_adopt(struct mount *mount, struct handle *handle, struct kinode *kinode)
{
    const struct handover_version *record = handover_version_of(mount->handover, kinode->record);
    bool keeps_version = record->hash != 0 && !handle_may_change(handle->flags);
    if (keeps_version) {
        kinode->version = (struct version){.state = VERSION_UNCHECKED,
                                           .bytes = record->bytes,
                                           .mtime_ns = handle->inode->attr.mtime_ns,
                                           .ctime_ns = handle->inode->attr.ctime_ns};
    }
    count_open(handle, kinode, keeps_version);
}

/* If this reader has already requested the version's length, records that the kernel has accepted that length. Call on
 * the reader's next request. That request proves that the kernel has processed the earlier reply. */
static void note_length_is_known(struct kinode *kinode, const struct handle *handle)
{
    if (handle->keeps_version && handle->contents_asked == kinode->contents) {
        kinode->is_outdated = false;
    }
}

void version_close(struct mount *mount, struct handle *handle)
{
    struct kinode *kinode = kinode_find(handle->inode, handle->nodeid);
    if (kinode != NULL) {
        note_length_is_known(kinode, handle);
        version_leave(mount, handle);
        kinode->opens--;
        kinode->writers -= handle_may_change(handle->flags) ? 1 : 0;
        kinode_free_if_unused(mount, handle->inode, kinode);
    }
}

void version_leave(struct mount *mount, struct handle *handle)
{
    if (!handle->keeps_version) {
        return;
    }
    struct kinode *kinode = kinode_find(handle->inode, handle->nodeid);
    CHECK(kinode != NULL && kinode->readers > 0);
    kinode->pollers -= is_poller(handle) ? 1 : 0;
    handle->keeps_version = false;
    if (--kinode->readers == 0) {
        version_finish(mount, handle->inode, kinode);
    }
}

void version_end(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    for (struct handle *handle = inode->handles; handle != NULL && kinode->readers > 0;
         handle = handle->next) {
        if (handle->nodeid == kinode->nodeid) {
            version_leave(mount, handle);
        }
    }
}

bool version_may_grow(const struct inode *inode, const struct kinode *kinode)
{
    const struct version *version = &kinode->version;
    if (version->state != VERSION_UNCHECKED || publish_is_being_replaced(inode)) {
        return false;
    }
    return version->content == NULL ? publish_length(inode, NULL) >= version->bytes
                                    : publish_length(inode, NULL) > version->content->len;
}

static bool extends_version(const struct mount *mount, const struct kinode *kinode,
                            struct content *newest)
{
    const struct content *content = kinode->version.content;
    if (content == NULL) {
        const struct handover_version *record =
            handover_version_of(mount->handover, kinode->record);
        return newest->len >= record->bytes && content_hash(newest, record->bytes) == record->hash;
    }
    return newest == content ||
           (newest->len >= content->len && memcmp(newest->data, content->data, content->len) == 0);
}

/* Makes `newest` the kinode's version and takes over the reference to it. `is_other` is true if `newest` may be a
 * different content, and false if it is known to begin with the old version. */
static void take_newest(struct mount *mount, struct inode *inode, struct kinode *kinode,
                        struct content *newest, bool is_other)
{
    set_content(mount, inode, kinode, newest, true /* is_newest */);
    if (newest->len > kinode->version.bytes) {
        /* Send the new length through order_extend. The last cached page is padded with zeros, and a reader that saw
         * the new length too early would read those zeros. */
        order_extend(mount, kinode->nodeid, newest->len, newest->data[newest->len - 1]);
    } else if (is_other) {
        kinode->version.bytes = newest->len;
        kinode->is_outdated = true;
        invalidate(mount, inode, kinode);
    }
}

void version_check(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    if (kinode->version.state != VERSION_UNCHECKED || publish_is_being_replaced(inode)) {
        return;
    }
    struct content *newest = publish_content(inode);
    if (newest == NULL) {
        return; /* The next check tries again. */
    }
    if (extends_version(mount, kinode, newest)) {
        take_newest(mount, inode, kinode, newest, false /* is_other */);
    } else {
        kinode->version.state = VERSION_OLD;
        content_unref(newest);
    }
}

void version_replace(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    struct content *newest = kinode->readers > 0 ? publish_content(inode) : NULL;
    if (newest != NULL) {
        take_newest(mount, inode, kinode, newest, true /* is_other */);
    }
}

bool version_is_growing(const struct mount *mount, struct kinode *kinode)
{
    struct version *version = &kinode->version;
    if (version->content == NULL || version->bytes == version->content->len) {
        return false;
    }
    if (order_inode_waits(mount, kinode->nodeid)) {
        return true;
    }
    version->bytes = version->content->len;
    return false;
}

void version_note_getattr(struct inode *inode, struct kinode *kinode, struct handle *handle,
                          pid_t tid)
{
    if (!kinode->is_outdated || kinode->readers == 0) {
        return;
    }
    handle = handle != NULL ? handle : handle_find_reader(inode, kinode->nodeid, tid);
    if (handle != NULL) {
        note_length_is_known(kinode, handle);
        handle->contents_asked = kinode->contents;
    }
}

bool version_note_lookup(struct mount *mount, struct inode *inode, pid_t tid)
{
    for (const struct handle *handle = inode->handles; handle != NULL; handle = handle->next) {
        if (!is_poller(handle) || handle->opener_tid != tid) {
            continue;
        }
        struct kinode *kinode = kinode_find(inode, handle->nodeid);
        if (!kinode_is_current(kinode) && kinode->pollers == kinode->readers &&
            !process_opens(tid)) {
            version_end(mount, inode, kinode);
            return true;
        }
    }
    return false;
}

bool version_is_any_old(const struct mount *mount)
{
    for (const struct handle *handle = mount->handles; handle != NULL; handle = handle->all_next) {
        const struct kinode *kinode = kinode_find(handle->inode, handle->nodeid);
        if (handle->keeps_version && kinode->version.content != NULL &&
            kinode->version.state != VERSION_CURRENT) {
            return true;
        }
    }
    return false;
}

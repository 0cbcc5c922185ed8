/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides at each change of a file which kernel inodes (kinodes) keep the old content.
 *
 * A current kinode holds no content of its own, so all its readers share the inode's. The version is taken from the
 * inode when a replacement begins. If a change in place has just left that content incomplete, the readers still must not
 * see the replacement. They keep the first of these that exists:
 * - kinode->last_whole, the content from before that change. Only small files have it, because it costs a copy.
 * - The incomplete content. The replicas keep a replaced content of several chunks, so a read can fetch the rest.
 * - A lost version, which gives EIO.
 *
 * Invariant 1: an old kinode has readers and no tailing readers.
 * Invariant 2: the handover memory holds the length and hash of each version. So the next mount process does not serve
 * other bytes in their place.
 * Invariant 3: mount->old_versions.count and mount->old_versions.bytes count the versions that have a content.
 */
#include "fs/mount/nodes/version.h"

#include <string.h>

#include <utlist.h>

#include "common/base/check.h"
#include "fs/mount/kernel/inval.h"
#include "fs/mount/nodes/fetch.h"
#include "fs/mount/nodes/name_cache.h"

/* The hash of a version whose bytes are unknown. content_hash never returns it, because its results are odd. */
#define HASH_OF_NO_CONTENT 2u

static void version_set(struct mount *mount, struct inode *inode, struct kinode *kinode,
                        struct version version)
{
    if (version.is_old && kinode_is_current(kinode)) {
        kinode->old_inode = inode;
        DL_APPEND2(mount->old_versions.first, kinode, old_previous, old_next);
    } else if (!version.is_old && !kinode_is_current(kinode)) {
        DL_DELETE2(mount->old_versions.first, kinode, old_previous, old_next);
    }
    if (kinode->version.content != NULL) {
        mount->old_versions.count--;
        mount->old_versions.bytes -= kinode->version.bytes;
        content_unref(kinode->version.content);
    }
    if (version.content != NULL) {
        mount->old_versions.count++;
        mount->old_versions.bytes += version.bytes;
        (void)content_ref(version.content);
    }
    kinode->version = version;
}

static bool is_whole(const struct content *content)
{
    return content != NULL && content->missing == 0;
}

static void set_last_whole(struct kinode *kinode, struct content *content)
{
    struct content *former = kinode->last_whole;
    kinode->last_whole = content != NULL ? content_ref(content) : NULL;
    content_unref(former);
}

/* Makes a current kinode old. If `like` has no content, the version is lost, and has the length like->bytes. */
static void version_keep(struct mount *mount, struct inode *inode, struct kinode *kinode,
                         const struct version *like)
{
    struct content *content = like->content;
    uint64_t bytes = content != NULL ? content->len : like->bytes;
    CHECK(kinode_is_current(kinode) && kinode_has_only_readers(kinode));
    name_cache_recall_kinode(mount, inode->ino, kinode->nodeid);
    version_set(mount, inode, kinode,
                (struct version){.is_old = true,
                                 .content = content,
                                 .bytes = bytes,
                                 .mtime_ns = like->mtime_ns,
                                 .ctime_ns = like->ctime_ns,
                                 .since_ms = uv_now(mount->loop)});
    *handover_version_of(mount->handover, kinode->record) = (struct handover_version){
        .bytes = bytes,
        .hash = is_whole(content) ? content_hash(content, bytes) : HASH_OF_NO_CONTENT};
    set_last_whole(kinode, NULL);
    kinode_invalidate_attr(mount, inode, kinode);
}

void version_give(struct mount *mount, struct inode *inode, struct kinode *kinode,
                  const struct version *like)
{
    size_t len = like->content->len;
    const struct growth growth = {.bytes = len,
                                  .last_byte = len > 0 ? like->content->data[len - 1] : 0};
    kinode_outdate(kinode);
    kinode->has_cached_attr = false;
    version_keep(mount, inode, kinode, like);
    kinode_invalidate_pages(mount, inode, kinode, &growth);
}

static void version_drop(struct mount *mount, struct inode *inode, struct kinode *kinode,
                         const struct growth *growth)
{
    version_set(mount, inode, kinode, (struct version){0});
    *handover_version_of(mount->handover, kinode->record) = (struct handover_version){0};
    kinode_outdate(kinode);
    kinode->may_be_short = true;
    kinode_invalidate_pages(mount, inode, kinode, growth);
}

void version_move_on(struct mount *mount, struct inode *inode, struct kinode *kinode,
                     const struct growth *growth)
{
    if (!kinode_is_current(kinode) && kinode->programs == 0) {
        version_drop(mount, inode, kinode, growth);
        if (kinode->last_whole == NULL) {
            /* The readers start anew, so they have nothing to keep until they read. */
            kinode->last_whole = content_new(NULL, 0, 0 /* not committed */);
        }
    }
}

void version_end(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    version_move_on(mount, inode, kinode, NULL);
    set_last_whole(kinode, NULL);
}

void version_note_read(struct kinode *kinode, uint64_t offset, const void *bytes, size_t len)
{
    const struct content *whole = kinode->last_whole;
    if (whole != NULL && len > 0 &&
        (offset + len > whole->len || memcmp(whole->data + offset, bytes, len) != 0)) {
        set_last_whole(kinode, NULL);
    }
}

/* ---- changes of the file ---- */

static bool may_keep(const struct kinode *kinode)
{
    return kinode_is_current(kinode) && kinode_has_only_readers(kinode);
}

/* Returns the committed content, which can lack chunks, or NULL if the mount has nothing of it. */
static struct content *committed_content(const struct inode *inode)
{
    bool is_committed = inode->content != NULL && inode->content->mzxid == inode->attr.mzxid;
    return is_committed ? inode->content : NULL;
}

static void keep_committed(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    struct version committed = {.content = committed_content(inode),
                                .bytes = inode->attr.data_bytes,
                                .mtime_ns = inode->attr.mtime_ns,
                                .ctime_ns = inode->attr.ctime_ns};
    struct content *earlier = is_whole(committed.content) ? NULL : kinode->last_whole;
    if (committed.bytes == 0 || (earlier != NULL && earlier->len == 0)) {
        return; /* The readers have seen no byte that could become part of a mixture. */
    }
    if (earlier != NULL) {
        committed.content = earlier;
        version_give(mount, inode, kinode, &committed);
    } else if (committed.content == NULL && committed.bytes > DATA_CHUNK_BYTES) {
        committed.content = content_new_missing(&inode->attr);
        version_keep(mount, inode, kinode, &committed);
        content_unref(committed.content);
    } else {
        version_keep(mount, inode, kinode, &committed);
    }
}

void versions_keep(struct mount *mount, struct inode *inode, const struct version *shown)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (may_keep(kinode) && shown != NULL) {
            version_keep(mount, inode, kinode, shown);
        } else if (may_keep(kinode)) {
            keep_committed(mount, inode, kinode);
        }
    }
}

/* A local disk refuses to change a running program (ETXTBSY). Other hosts cannot know that it runs here. */
static void protect_programs(struct mount *mount, struct inode *inode)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (kinode->programs > 0 && may_keep(kinode)) {
            keep_committed(mount, inode, kinode);
        }
    }
}

/* Call before a change in place that gives the file this length. */
static void remember_whole(struct inode *inode, uint64_t bytes)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        struct content *shown =
            kinode_is_current(kinode) ? committed_content(inode) : kinode->version.content;
        if (!kinode_has_only_readers(kinode) || bytes > DATA_CHUNK_BYTES) {
            set_last_whole(kinode, NULL);
        } else if (is_whole(shown)) {
            set_last_whole(kinode, shown);
        }
    }
}

static void move_all_on(struct mount *mount, struct inode *inode)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        version_move_on(mount, inode, kinode, NULL);
    }
}

void versions_move_on(struct mount *mount, struct inode *inode)
{
    protect_programs(mount, inode);
    move_all_on(mount, inode);
}

/* True if the last committed change of the data is known to be in place. */
static bool is_in_place(const Wire__Attr *attr)
{
    return attr->in_place || attr->data_bytes == 0;
}

void versions_note_commit(struct mount *mount, struct inode *inode, const Wire__Attr *attr)
{
    if (inode->publish != NULL) {
        /* Programs on this host see the unpublished change on top of this commit, so that change decides. */
        protect_programs(mount, inode);
    } else if (is_in_place(attr) || inode->attr.data_bytes == 0) {
        remember_whole(inode, attr->data_bytes);
        versions_move_on(mount, inode);
    } else {
        versions_keep(mount, inode, NULL);
        fetch_note_replaced(inode);
    }
}

void versions_catch_up(struct mount *mount, struct inode *inode)
{
    if (is_in_place(&inode->attr)) {
        move_all_on(mount, inode);
    }
}

/* ---- a restart of the mount process ---- */

void versions_record(struct mount *mount, const struct inode *inode)
{
    *handover_content_of(mount->handover, inode->record) =
        (struct handover_content){.mzxid = inode->attr.mzxid, .bytes = inode->attr.data_bytes};
}

void versions_save(const struct mount *mount)
{
    for (struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        const struct content *content = inode->handles != NULL ? content_current(inode) : NULL;
        if (content != NULL) {
            handover_save(mount->handover, handover_content_of(mount->handover, inode->record),
                          WIRE(Answer, answer, .attr = &inode->attr,
                               .data = wire_bytes(content->data, content->len)));
        }
    }
}

/* Makes up for the change of the data that no mount process has seen. `former` has no content after a crash. */
static void keep_former(struct mount *mount, struct inode *inode, const struct version *former)
{
    bool is_replaced = !is_in_place(&inode->attr) && former->bytes > 0;
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (may_keep(kinode) && (is_replaced || kinode->programs > 0)) {
            kinode->has_cached_attr = true;
            version_keep(mount, inode, kinode, former);
            if (former->content != NULL) {
                kinode_invalidate_pages(mount, inode, kinode, NULL);
            }
        }
    }
}

void versions_resume(struct mount *mount, struct inode *inode)
{
    const struct handover_content *record = handover_content_of(mount->handover, inode->record);
    Wire__Answer *saved = handover_load(mount->handover, record);
    struct version former = {.bytes = record->bytes};
    if (saved != NULL) {
        former.content = content_new(saved->data.data, saved->data.len, saved->attr->mzxid);
        former.mtime_ns = saved->attr->mtime_ns;
        former.ctime_ns = saved->attr->ctime_ns;
        inode->attr = inode->gone ? *saved->attr : inode->attr;
    } else if (inode->gone) {
        /* A fetch gets the last content of a removed file. These fields show whether it has replaced the readers' one. */
        inode->attr.mzxid = record->mzxid;
        inode->attr.data_bytes = record->bytes;
    }
    if (record->mzxid != 0 && record->mzxid != inode->attr.mzxid && !inode->gone) {
        keep_former(mount, inode, &former);
    } else if (former.content != NULL) {
        content_set(mount, inode, content_ref(former.content));
    }
    content_unref(former.content);
    wire_free(saved != NULL ? &saved->base : NULL);
    versions_record(mount, inode);
}

void version_adopt(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    const struct handover_version *record = handover_version_of(mount->handover, kinode->record);
    if (record->hash != 0 && kinode_has_only_readers(kinode)) {
        version_set(mount, inode, kinode,
                    (struct version){.is_old = true,
                                     .bytes = record->bytes,
                                     .mtime_ns = inode->attr.mtime_ns,
                                     .ctime_ns = inode->attr.ctime_ns,
                                     .since_ms = uv_now(mount->loop)});
    }
}

/* Earlier releases also record the content of current kinodes, and appends may have extended that content. */
static bool begins_file(struct mount *mount, const struct inode *inode, const struct kinode *kinode)
{
    const struct handover_version *record = handover_version_of(mount->handover, kinode->record);
    return inode->content->len >= record->bytes &&
           content_hash(inode->content, record->bytes) == record->hash;
}

void versions_recover(struct mount *mount, struct inode *inode)
{
    CHECK(inode != NULL);
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (version_is_lost(&kinode->version) && begins_file(mount, inode, kinode)) {
            version_drop(mount, inode, kinode, NULL);
        }
    }
    if (inode->publish == NULL) {
        versions_catch_up(mount, inode);
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Decides at each change of a file which kernel inodes (kinodes) keep the old content.
 *
 * A current kinode holds no content of its own, so all its readers share the inode's. The version is taken from the
 * inode when a replacement begins, and chunks that it lacks are fetched then. If the replica does not keep those, there
 * is nothing to keep. The readers then see the replacement, as on a local disk.
 *
 * Invariant 1: an old kinode has readers and no followers.
 * Invariant 2: the handover memory holds the length and hash of each version. So the next mount process does not serve
 * other bytes in their place.
 * Invariant 3: mount->old_versions and mount->old_version_bytes count the versions that have a content.
 */
#include "fs/mount/nodes/version.h"

#include "common/check.h"
#include "fs/mount/nodes/fetch.h"

/* The hash of a version that lacks chunks. content_hash never returns it, because its results are odd. */
#define HASH_OF_NO_CONTENT 2u

static void version_set(struct mount *mount, struct kinode *kinode, struct version version)
{
    if (kinode->version.content != NULL) {
        mount->old_versions--;
        mount->old_version_bytes -= kinode->version.bytes;
        content_unref(kinode->version.content);
    }
    if (version.content != NULL) {
        mount->old_versions++;
        mount->old_version_bytes += version.bytes;
        (void)content_ref(version.content);
    }
    kinode->version = version;
}

void version_keep(struct mount *mount, struct inode *inode, struct kinode *kinode,
                  const struct version *like)
{
    struct content *content = like->content;
    CHECK(kinode_is_current(kinode) && kinode_has_only_readers(kinode));
    version_set(mount, kinode,
                (struct version){.is_old = true,
                                 .content = content,
                                 .bytes = content->len,
                                 .mtime_ns = like->mtime_ns,
                                 .ctime_ns = like->ctime_ns,
                                 .since_ms = uv_now(mount->loop)});
    *handover_version_of(mount->handover, kinode->record) = (struct handover_version){
        .bytes = content->len,
        .hash = content->missing == 0 ? content_hash(content, content->len) : HASH_OF_NO_CONTENT};
    if (content->missing != 0) {
        fetch_versions(mount, inode);
    }
    kinode_invalidate_attr(mount, inode, kinode);
}

static void version_drop(struct mount *mount, struct inode *inode, struct kinode *kinode,
                         const struct growth *growth)
{
    version_set(mount, kinode, (struct version){0});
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
    }
}

/* ---- changes of the file ---- */

static bool may_keep(const struct kinode *kinode)
{
    return kinode_is_current(kinode) && kinode_has_only_readers(kinode);
}

void versions_keep(struct mount *mount, struct inode *inode, const struct version *like)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (like->content != NULL && may_keep(kinode)) {
            version_keep(mount, inode, kinode, like);
        }
    }
}

/* The content is NULL if the mount neither has it nor can complete it. */
static struct version committed_version(const struct inode *inode)
{
    bool is_loaded = inode->content != NULL && inode->content->mzxid == inode->attr.mzxid &&
                     (inode->content->missing == 0 || fetch_can_complete(inode));
    return (struct version){.content = is_loaded ? inode->content : NULL,
                            .mtime_ns = inode->attr.mtime_ns,
                            .ctime_ns = inode->attr.ctime_ns};
}

void versions_keep_committed(struct mount *mount, struct inode *inode)
{
    const struct version committed = committed_version(inode);
    versions_keep(mount, inode, &committed);
}

/* A local disk refuses to change a running program (ETXTBSY). Other hosts cannot know that it runs here. */
static void protect_programs(struct mount *mount, struct inode *inode)
{
    const struct version committed = committed_version(inode);
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (kinode->programs > 0 && committed.content != NULL && committed.content->missing == 0 &&
            may_keep(kinode)) {
            version_keep(mount, inode, kinode, &committed);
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
        versions_move_on(mount, inode);
    } else {
        versions_keep_committed(mount, inode);
    }
}

void versions_catch_up(struct mount *mount, struct inode *inode)
{
    if (is_in_place(&inode->attr)) {
        move_all_on(mount, inode);
    }
}

void versions_forget_zxids(struct inode *inode)
{
    for (struct kinode *kinode = &inode->kinode; kinode != NULL; kinode = kinode->next) {
        if (kinode->version.content != NULL && kinode->version.content->missing != 0) {
            kinode->version.content->mzxid = 0;
        }
    }
}

/* ---- after a restart of the mount process ---- */

void version_adopt(struct mount *mount, struct inode *inode, struct kinode *kinode)
{
    const struct handover_version *record = handover_version_of(mount->handover, kinode->record);
    if (record->hash != 0 && kinode_has_only_readers(kinode)) {
        version_set(mount, kinode,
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

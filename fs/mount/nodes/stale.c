/* SPDX-License-Identifier: Apache-2.0
 *
 * Drops cached state after changes by this or another host. Kernel invalidations go through order.c.
 */
#include "fs/mount/nodes/stale.h"

#include "fs/mount/kernel/order.h"
#include "fs/mount/nodes/listing.h"
#include "fs/mount/nodes/name_cache.h"
#include "fs/mount/nodes/names.h"

void stale_dir(struct mount *mount, const struct inode *inode, bool attr_only)
{
    if (inode != NULL && inode->nlookup[FACE_DIR] > 0) {
        order_inode(mount, inode_nodeid(mount, inode->ino, FACE_DIR), attr_only);
    }
}

void stale_inode(struct mount *mount, struct inode *inode, bool attr_only)
{
    if (!attr_only) {
        stale_data(mount, inode, NULL);
        return;
    }
    stale_dir(mount, inode, true /* attr_only */);
    kinodes_invalidate_attr(mount, inode);
}

void stale_data(struct mount *mount, struct inode *inode, const struct growth *growth)
{
    stale_dir(mount, inode, false /* attr_only */);
    kinodes_outdate(inode);
    kinodes_invalidate_pages(mount, inode, growth);
}

void stale_all(struct mount *mount, struct inode *inode)
{
    mount->change_count++;
    name_cache_note_gap(mount, inode);
    stale_names(mount, inode);
    names_forget_all(inode);
    inode->names.lost_mark = mount->change_count;
    stale_inode(mount, inode, false /* attr_only */);
}

void stale_names(struct mount *mount, struct inode *dir)
{
    listing_drop(mount, dir);
    listing_outdated(dir);
    dir->names.mark = mount->change_count;
}

void stale_data_name(struct mount *mount, struct inode *inode)
{
    if (!inode_may_be_dir(&inode->attr)) {
        return;
    }
    stale_names(mount, inode);
    stale_dir(mount, inode, false /* attr_only */);
}

void stale_other_face(struct mount *mount, struct inode *inode, enum face face, bool had_data)
{
    if (face == FACE_DIR) {
        kinodes_invalidate_attr(mount, inode);
    } else {
        stale_dir(mount, inode, true /* attr_only */);
    }
    if (had_data != (inode->attr.data_bytes > 0)) {
        stale_data_name(mount, inode);
    }
}

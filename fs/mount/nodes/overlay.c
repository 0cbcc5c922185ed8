/* SPDX-License-Identifier: Apache-2.0
 *
 * Marks overlay layers. The marks are in the handover, so they last as long as the kernel references the directories.
 */
#include "fs/mount/nodes/overlay.h"

#include <inttypes.h>

#include "common/logging.h"
#include "fs/mount/kernel/order.h"

void overlay_add_layer(struct mount *mount, struct inode *dir)
{
    if (dir->record->is_layer == 0) {
        log_info("overlay", "overlay_layer", "ino=%" PRIu64, dir->ino);
    }
    dir->record->is_layer = 1;
    mount->handover->head->has_layers = 1;
    order_stop_caching_names(mount);
}

bool overlay_has(struct mount *mount, const struct inode *inode)
{
    if (mount->handover->head->has_layers == 0) {
        return false;
    }
    for (unsigned steps = 0; inode != NULL && steps < INODE_DEPTH_MAX; steps++) {
        if (inode->record->is_layer != 0) {
            return true;
        }
        inode = inode_parent(mount, inode);
    }
    return false;
}

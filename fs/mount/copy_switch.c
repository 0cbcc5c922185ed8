/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the mount's inodes with a new copy. That takes the place of a Reclaim for the nodes that the copy has.
 */
#include "fs/mount/copy_switch.h"

#include "common/check.h"
#include "fs/mount/changes.h"

struct inode *copy_switch_hand_over(struct mount *mount, const struct copy_node *node)
{
    struct inode *inode = inode_find(mount, node->ino);
    if (inode != NULL && (inode->content == NULL || inode->content->missing != 0) &&
        node->content != NULL && inode->attr.mzxid == node->attr.mzxid) {
        content_set(mount, inode, content_ref(node->content));
    }
    return inode;
}

static bool differs_in(const struct copy *copy, const Wire__Attr *attr)
{
    const struct copy_node *node = copy_find(copy, attr->ino);
    return node == NULL || copy_attrs_differ(&node->attr, attr);
}

/* Creates inodes for the changed children of a directory that the kernel knows. A program might watch the directory
 * without having looked at them, and only an inode is compared for inotify (replay_resync.c). */
static void recall_children(struct mount *mount, const struct copy_node *dir,
                            const struct copy *next)
{
    for (size_t i = 0; i < copy_child_count(dir); i++) {
        const struct copy_name *name = copy_child_at(dir, i);
        struct inode *inode =
            differs_in(next, &name->node->attr)
                ? inode_take(mount, &name->node->attr, MIRROR_GRANT, true /* make */)
                : NULL;
        if (inode != NULL && inode->name == NULL) {
            inode_set_name(inode, dir->ino, name->text, name->len);
        }
    }
}

/* Takes a reference to each inode, and lists them (struct inode *). Comparing one inode can free others. */
static struct buffer pin_inodes(struct mount *mount)
{
    struct buffer pinned = {0};
    for (struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        CHECK(buffer_append(&pinned, &inode, sizeof inode) == ERR_OK);
        inode_ref(inode);
    }
    return pinned;
}

void copy_switch(struct mount *mount, const struct copy *old, bool is_restored)
{
    const struct copy *next = mount->copy;
    for (struct inode *inode = mount->inodes; inode != NULL && old != next;
         inode = inode->hh.next) {
        const struct copy_node *node = copy_find(old, inode->ino);
        if (node != NULL && inode->nlookup[FACE_DIR] > 0) {
            recall_children(mount, node, next);
        }
    }
    struct buffer pinned = pin_inodes(mount);
    struct inode **inodes = (void *)pinned.data;
    size_t count = pinned.len / sizeof *inodes;
    for (size_t i = 0; i < count; i++) {
        const struct copy_node *node = copy_find(old, inodes[i]->ino);
        if (node != NULL && differs_in(next, &node->attr)) {
            (void)copy_switch_hand_over(mount, node);
        }
    }
    if (is_restored) {
        changes_restored(mount);
    }
    if (count > 0 && next->root->ino != mount->root_ino) {
        changes_new_root(mount, &next->root->attr);
    }
    /* The replica says what has become of the nodes outside the new copy. That must come before the listings for
     * watchers, so that the removal of a name is replayed before its creation. */
    changes_reclaim(mount);
    for (size_t i = 0; i < count; i++) {
        const struct copy_node *node = copy_find(next, inodes[i]->ino);
        if (node != NULL && !digest_is_border(&node->attr) &&
            (copy_attrs_differ(&inodes[i]->attr, &node->attr) || differs_in(old, &node->attr))) {
            changes_resync(mount, inodes[i], &node->attr);
        }
    }
    for (size_t i = 0; i < count; i++) {
        inode_unref(mount, inodes[i]);
    }
    buffer_done(&pinned);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The two ways of a switch. Each happens within one iteration of the loop, so programs see one state or the other. The
 * comparison takes the place of a Reclaim for the nodes that the copy has.
 */
#include "fs/mount/changes/copy_switch.h"

#include <sys/param.h>

#include "common/base/array.h"
#include "common/base/check.h"
#include "fs/mount/changes/changes.h"
#include "fs/mount/mirror_copy/answers.h"
#include "fs/mount/mirror_copy/copy_follow.h"

/* Gives the node's inode the content, which readers might still need when the copy no longer has it. Returns the inode, or
 * NULL if the mount has none. */
static struct inode *hand_over(struct mount *mount, const struct copy_node *node)
{
    struct inode *inode = inode_find(mount, node->ino);
    if (inode != NULL && (inode->content == NULL || inode->content->missing != 0) &&
        node->content != NULL && !copy_lacks_data(node) && inode->attr.mzxid == node->attr.mzxid) {
        content_set(mount, inode, content_ref(node->content));
    }
    return inode;
}

void copy_switch_off(struct mount *mount)
{
    for (const struct copy_node *node = mount->copy->nodes; node != NULL; node = node->hh.next) {
        (void)hand_over(mount, node);
    }
    copy_free(mount->copy);
    mount->copy = NULL;
}

/* ---- by events ---- */

void copy_switch_deliver(struct mount *mount, struct backlog *backlog)
{
    /* An answer can end the connection, and so begin another delivery. */
    struct backlog_item *item = backlog_take(backlog);
    size_t changes = 0;
    for (const struct backlog_item *later = item; later != NULL; later = later->next) {
        changes += backlog_change_of(later->message) != NULL ? 1 : 0;
    }
    bool was_switching = mount->is_switching;
    for (struct backlog_item *next = NULL; item != NULL; item = next) {
        next = item->next;
        mount->is_switching = was_switching || changes > 0;
        changes -= backlog_change_of(item->message) != NULL ? 1 : 0;
        client_deliver(mount->client, item->message);
        backlog_item_free(item);
    }
    mount->is_switching = was_switching;
}

struct changing {
    struct mount *mount;
    ARRAY(uint64_t) inos; /* the inodes that have relied on the subtree promise */
};

static void before_change(void *arg, const struct copy_node *node)
{
    struct changing *changing = arg;
    if (hand_over(changing->mount, node) != NULL && !digest_is_border(&node->attr)) {
        ARRAY_APPEND(&changing->inos, node->ino);
    }
}

/* True if a node that still exists has left the subtree, and so needs a promise of its own. */
static bool lacks_promises(const struct changing *changing)
{
    const uint64_t *inos = changing->inos.items;
    for (size_t i = 0; i < changing->inos.count; i++) {
        const struct inode *inode = inode_find(changing->mount, inos[i]);
        if (inode != NULL && inode->promised && !inode->gone &&
            !mirror_covers(changing->mount, inos[i])) {
            return true;
        }
    }
    return false;
}

void copy_switch_by_events(struct mount *mount, struct copy *next, struct backlog *backlog)
{
    struct changing changing = {.mount = mount};
    copy_follow(mount->copy, next, before_change, &changing);
    copy_switch_deliver(mount, backlog);
    copy_switch_resync(mount);
    if (lacks_promises(&changing)) {
        changes_reclaim(mount);
    }
    ARRAY_DONE(&changing.inos);
}

/* ---- by comparing ---- */

static bool differs_in(const struct copy *copy, const Wire__Attr *attr)
{
    const struct copy_node *node = copy_find(copy, attr->ino);
    return node == NULL || copy_attrs_differ(&node->attr, attr);
}

NAMED_ARRAY(pinned_inodes, struct inode *);

/* Takes a reference to each inode, and lists them. Comparing one inode can free others. */
static struct pinned_inodes pin_inodes(struct mount *mount)
{
    struct pinned_inodes pinned = {0};
    for (struct inode *inode = mount->inodes; inode != NULL; inode = inode->hh.next) {
        ARRAY_APPEND(&pinned, inode);
        inode_ref(inode);
    }
    return pinned;
}

static void compare_inodes(struct mount *mount, const struct copy *old, bool is_restored)
{
    const struct copy *next = mount->copy;
    struct pinned_inodes pinned = pin_inodes(mount);
    struct inode **inodes = pinned.items;
    size_t count = pinned.count;
    for (size_t i = 0; i < count; i++) {
        const struct copy_node *node = copy_find(old, inodes[i]->ino);
        if (node != NULL && differs_in(next, &node->attr)) {
            (void)hand_over(mount, node);
        }
    }
    if (is_restored) {
        changes_restored(mount);
    }
    if (count > 0 && next->root->ino != mount->root_ino) {
        changes_new_root(mount, &next->root->attr, MIRROR_GRANT);
    }
    /* The replica says what has become of the nodes outside the new copy. */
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
    ARRAY_DONE(&pinned);
}

void copy_switch_by_comparing(struct mount *mount, struct copy *copy, struct backlog *backlog,
                              bool is_restored)
{
    const struct copy *old = mount->copy;
    /* The answers come first, or the mount would take its own changes for those of others. Their replies wait. */
    mount->reclaim = mount->reclaim == RECLAIM_NONE ? RECLAIM_DUE : mount->reclaim;
    mount->is_switching = true;
    copy_switch_deliver(mount, backlog);
    mount->is_switching = false;
    mount->copy = copy;
    compare_inodes(mount, old, is_restored);
    copy_switch_resync(mount);
}

void copy_switch_resync(struct mount *mount)
{
    uint64_t zxid = mount->unreported_zxid;
    /* During a switch the copy is ahead of the events, which must reach the inodes in their order. */
    if (zxid == 0 || mount->copy == NULL || mount->is_switching) {
        return;
    }
    struct pinned_inodes pinned = pin_inodes(mount);
    struct inode **inodes = pinned.items;
    for (size_t i = 0; i < pinned.count; i++) {
        const struct copy_node *node = copy_find(mount->copy, inodes[i]->ino);
        if (node != NULL && !digest_is_border(&node->attr) &&
            node->attr.azxid >= MAX(zxid, inodes[i]->attr.azxid)) {
            changes_resync(mount, inodes[i], &node->attr);
        }
        inode_unref(mount, inodes[i]);
    }
    ARRAY_DONE(&pinned);
}

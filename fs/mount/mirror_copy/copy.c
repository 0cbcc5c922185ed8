/* SPDX-License-Identifier: Apache-2.0
 *
 * The nodes and names of a copy.
 *
 * Invariants:
 *   1. A directory has at most one name, and the root has none. So the names form no cycle.
 *   2. The digest of a directory is the sum of the shares of its names, and each share is current.
 *   3. A node is in copy->wanted exactly if it lacks something that is not left out, and is_fetched is not set.
 *   4. node->content has the version and the length that node->attr names.
 */
#include "fs/mount/mirror_copy/copy.h"

#include <linux/posix_acl_xattr.h>
#include <linux/xattr.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/array.h"
#include "common/base/check.h"
#include "common/node/path.h"

#define ALL_PERMS 07u

/* ---- reading ---- */

struct copy_node *copy_find(const struct copy *copy, uint64_t ino)
{
    struct copy_node *node = NULL;
    HASH_FIND(hh, copy->nodes, &ino, sizeof ino, node);
    return node;
}

size_t copy_child_from(const struct copy_node *dir, uint64_t cookie)
{
    size_t low = 0;
    size_t high = copy_child_count(dir);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (copy_child_at(dir, middle)->cookie < cookie) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct copy_name *copy_child(const struct copy_node *dir, uint64_t cookie, ProtobufCBinaryData name)
{
    for (size_t i = copy_child_from(dir, cookie);
         i < copy_child_count(dir) && copy_child_at(dir, i)->cookie == cookie; i++) {
        struct copy_name *child = copy_child_at(dir, i);
        if (child->len == name.len && memcmp(child->text, name.data, name.len) == 0) {
            return child;
        }
    }
    return NULL;
}

bool copy_lacks_data(const struct copy_node *node)
{
    return node->attr.data_bytes > 0 && (node->content == NULL || node->content->missing != 0) &&
           !digest_is_border(&node->attr);
}

bool copy_lacks_xattrs(const struct copy_node *node)
{
    return node->attr.has_xattrs && node->xattrs == NULL && !digest_is_border(&node->attr);
}

Wire__MirrorNode *copy_xattrs(const struct copy_node *node)
{
    ProtobufCMessage *message = NULL;
    enum err err = wire_unpack(&wire__mirror_node__descriptor, node->xattrs->data,
                               node->xattrs->len, &message);
    CHECK(err == ERR_OK); /* copy_set_xattrs has packed them. */
    return (Wire__MirrorNode *)message;
}

bool copy_attrs_differ(const Wire__Attr *a, const Wire__Attr *b)
{
    return a->ino != b->ino || a->azxid != b->azxid || a->ctime_ns != b->ctime_ns;
}

/* ---- what has changed ---- */

void copy_note_change(struct copy *copy, struct copy_node *node, uint64_t from, uint64_t to)
{
    if (node->changed_previous == NULL) {
        DL_APPEND2(copy->changed, node, changed_previous, changed_next);
    }
    node->changed_from = MIN(node->changed_from, from);
    node->changed_to = MAX(node->changed_to, to);
}

static void note_node_change(struct copy *copy, struct copy_node *node)
{
    copy_note_change(copy, node, UINT64_MAX, 0);
}

static void leave_changed(struct copy *copy, struct copy_node *node)
{
    if (node->changed_previous != NULL) {
        DL_DELETE2(copy->changed, node, changed_previous, changed_next);
        node->changed_previous = NULL;
    }
    node->changed_from = UINT64_MAX;
    node->changed_to = 0;
}

void copy_forget_changes(struct copy *copy)
{
    while (copy->changed != NULL) {
        leave_changed(copy, copy->changed);
    }
}

/* ---- what is missing ---- */

static void leave_wanted(struct copy *copy, struct copy_node *node)
{
    if (node->wanted_previous != NULL) {
        DL_DELETE2(copy->wanted, node, wanted_previous, wanted_next);
        node->wanted_previous = NULL;
    }
}

static void update_wanted(struct copy *copy, struct copy_node *node)
{
    bool lacks = (copy_lacks_data(node) && !node->is_left_out) || copy_lacks_xattrs(node);
    if (node->is_fetched || node->needs_listing || !lacks) {
        leave_wanted(copy, node);
    }
    if (node->is_fetched || node->wanted_previous != NULL) {
        return;
    }
    if (node->needs_listing) {
        DL_PREPEND2(copy->wanted, node, wanted_previous, wanted_next);
    } else if (lacks) {
        DL_APPEND2(copy->wanted, node, wanted_previous, wanted_next);
    }
}

void copy_set_needs_listing(struct copy *copy, struct copy_node *dir, bool needs_listing)
{
    leave_wanted(copy, dir); /* Its place in the list depends on the flag. */
    dir->needs_listing = needs_listing && digest_has_children(&dir->attr);
    update_wanted(copy, dir);
}

void copy_set_fetched(struct copy *copy, struct copy_node *node, bool is_fetched)
{
    node->is_fetched = is_fetched;
    update_wanted(copy, node);
}

/* ---- names ---- */

/* Brings the share of a name up to date, and then the shares of the directories above it. */
static void update_shares(struct copy_name *name)
{
    for (; name != NULL; name = name->dir->names) {
        uint64_t share = digest_of_child(name->cookie, &name->node->attr, name->node->digest);
        name->dir->digest += share - name->share;
        name->share = share;
    }
}

static void note_orphan(struct copy *copy, struct copy_node *node)
{
    if (!node->is_orphan) {
        node->is_orphan = true;
        LL_PREPEND2(copy->orphans, node, next_orphan);
    }
}

/* Adds a name whose share is still 0. */
static struct copy_name *name_add(struct copy *copy, struct copy_node *dir, uint64_t cookie,
                                  ProtobufCBinaryData text, struct copy_node *node)
{
    struct copy_name *name = xmalloc(sizeof *name + text.len);
    size_t count = copy_child_count(dir);
    size_t at = copy_child_from(dir, cookie);
    ARRAY_APPEND(&dir->children, name);
    *name = (struct copy_name){.dir = dir, .node = node, .cookie = cookie, .len = text.len};
    memcpy(name->text, text.data, text.len);
    struct copy_name **children = dir->children.items;
    memmove(&children[at + 1], &children[at], (count - at) * sizeof *children);
    children[at] = name;
    LL_PREPEND(node->names, name);
    copy_note_change(copy, dir, cookie, cookie);
    return name;
}

void copy_unlink(struct copy *copy, struct copy_name *name)
{
    if (name == NULL) {
        return;
    }
    struct copy_node *dir = name->dir;
    struct copy_name **children = dir->children.items;
    size_t at = copy_child_from(dir, name->cookie);
    while (children[at] != name) {
        at++;
    }
    dir->children.count--;
    memmove(&children[at], &children[at + 1], (copy_child_count(dir) - at) * sizeof *children);
    dir->digest -= name->share;
    copy_note_change(copy, dir, name->cookie, name->cookie);
    update_shares(dir->names);
    LL_DELETE(name->node->names, name);
    note_orphan(copy, name->node);
    free(name);
}

static void unlink_children(struct copy *copy, struct copy_node *dir)
{
    for (size_t count = copy_child_count(dir); count > 0; count--) {
        copy_unlink(copy, copy_child_at(dir, count - 1));
    }
}

static bool is_at_or_below(const struct copy_node *dir, const struct copy_node *top)
{
    while (dir != top && dir->names != NULL) {
        dir = dir->names->dir;
    }
    return dir == top;
}

bool copy_link(struct copy *copy, struct copy_node *dir, uint64_t cookie, ProtobufCBinaryData name,
               struct copy_node *node)
{
    if (path_name_check(name.data, name.len, NAME_BYTES_SHOWN) != ERR_OK ||
        !digest_has_children(&dir->attr) || node == copy->root || is_at_or_below(dir, node)) {
        return false;
    }
    struct copy_name *known = copy_child(dir, cookie, name);
    if (known != NULL && known->node == node) {
        return true;
    }
    copy_unlink(copy, known);
    if (inode_may_be_dir(&node->attr)) {
        copy_unlink(copy, node->names);
    }
    update_shares(name_add(copy, dir, cookie, name, node));
    return true;
}

/* ---- nodes ---- */

void copy_set_content(struct copy *copy, struct copy_node *node, struct content *content)
{
    content_unref(node->content);
    node->content = content;
    if (node->is_left_out) {
        content_unref(content);
        node->content = NULL;
    }
    note_node_change(copy, node);
    update_wanted(copy, node);
}

void copy_set_left_out(struct copy *copy, struct copy_node *node, bool is_left_out)
{
    if (node->is_left_out != is_left_out) {
        node->is_left_out = is_left_out;
        copy->left_out_bytes += is_left_out ? node->attr.data_bytes : -node->attr.data_bytes;
        copy_set_content(copy, node, NULL);
    }
}

static int compare_sizes(const struct copy_node *a, const struct copy_node *b)
{
    if (a->attr.data_bytes != b->attr.data_bytes) {
        return a->attr.data_bytes < b->attr.data_bytes ? -1 : 1;
    }
    return a->ino < b->ino ? -1 : 1;
}

void copy_fit(struct copy *copy, uint64_t bytes_max)
{
    uint64_t bytes = 0;
    HASH_SORT(copy->nodes, compare_sizes); // NOLINT(clang-analyzer-core.NullDereference): uthash
    for (struct copy_node *node = copy->nodes; node != NULL; node = node->hh.next) {
        bytes += node->attr.data_bytes;
        copy_set_left_out(copy, node, bytes > bytes_max);
    }
}

static bool is_named(const Wire__Xattr *xattr, const char *name)
{
    return xattr->name.len == strlen(name) && memcmp(xattr->name.data, name, xattr->name.len) == 0;
}

static uint8_t perms_of_all_entries(ProtobufCBinaryData acl)
{
    struct posix_acl_xattr_entry entry;
    uint8_t perms = ALL_PERMS;
    for (size_t at = sizeof(struct posix_acl_xattr_header); at + sizeof entry <= acl.len;
         at += sizeof entry) {
        memcpy(&entry, acl.data + at, sizeof entry);
        perms &= (uint8_t)le16toh(entry.e_perm);
    }
    return perms;
}

void copy_set_xattrs(struct copy *copy, struct copy_node *node, Wire__Xattr **xattrs, size_t count)
{
    const Wire__MirrorNode *list =
        WIRE(MirrorNode, mirror_node, .xattrs = xattrs, .n_xattrs = count);
    struct buffer packed = {0};
    content_unref(node->xattrs);
    node->xattrs = count > 0 && wire_pack(&list->base, &packed) == ERR_OK
                       ? content_new(packed.data, packed.len, 0)
                       : NULL;
    copy->has_failed = copy->has_failed || (count > 0 && node->xattrs == NULL);
    buffer_done(&packed);
    node->acl_perms = ALL_PERMS;
    node->has_only_acls = true;
    for (size_t i = 0; i < count; i++) {
        if (is_named(xattrs[i], XATTR_NAME_POSIX_ACL_ACCESS)) {
            node->acl_perms = perms_of_all_entries(xattrs[i]->value);
        } else if (!is_named(xattrs[i], XATTR_NAME_POSIX_ACL_DEFAULT)) {
            node->has_only_acls = false;
        }
    }
    note_node_change(copy, node);
    update_wanted(copy, node);
}

void copy_share_xattrs(struct copy *copy, struct copy_node *node, const struct copy_node *original)
{
    struct content *xattrs = original->xattrs != NULL ? content_ref(original->xattrs) : NULL;
    content_unref(node->xattrs);
    node->xattrs = xattrs;
    node->acl_perms = original->acl_perms;
    node->has_only_acls = original->has_only_acls;
    update_wanted(copy, node);
}

/* Updates the totals for a node that is about to get these attributes. */
static void count_attr(struct copy *copy, const struct copy_node *node, const Wire__Attr *attr)
{
    const Wire__Attr *old = &node->attr;
    copy->left_out_bytes += node->is_left_out ? attr->data_bytes - old->data_bytes : 0;
    copy->bytes += attr->data_bytes - old->data_bytes;
    copy->unfinished += (size_t)attr->unfinished - (size_t)old->unfinished;
}

/* Adds a node whose attributes are all 0. */
static struct copy_node *node_add(struct copy *copy, uint64_t ino)
{
    struct copy_node *node = xcalloc(1, sizeof *node);
    node->ino = ino;
    HASH_ADD(hh, copy->nodes, ino, sizeof node->ino, node);
    /* A copy that follows this one might know the node from earlier, with other names. */
    copy_note_change(copy, node, 0, UINT64_MAX);
    return node;
}

struct copy_node *copy_put(struct copy *copy, const Wire__Attr *attr)
{
    struct copy_node *node = copy_find(copy, attr->ino);
    if (node == NULL) {
        node = node_add(copy, attr->ino);
    }
    const Wire__Attr old = node->attr;
    bool is_border = digest_is_border(attr);
    /* After a restore, the ino of a file with several names can belong to a directory. */
    while (inode_may_be_dir(attr) && node->names != NULL && node->names->next != NULL) {
        copy_unlink(copy, node->names);
    }
    /* A file that has shrunk might fit again. */
    copy_set_left_out(copy, node, node->is_left_out && attr->data_bytes >= old.data_bytes);
    count_attr(copy, node, attr);
    node->attr = *attr;
    node->attr.base =
        WIRE(Attr, attr, )->base; /* Fields of a newer replica would point into its message. */
    note_node_change(copy, node);
    if (old.mzxid != attr->mzxid || old.data_bytes != attr->data_bytes || is_border) {
        copy_set_content(copy, node, NULL);
    }
    if (!attr->has_xattrs || is_border) {
        copy_set_xattrs(copy, node, NULL, 0);
    }
    if (!digest_has_children(attr)) {
        unlink_children(copy, node);
    }
    copy_set_needs_listing(
        copy, node, node->needs_listing || (!digest_has_children(&old) && attr->children > 0));
    for (struct copy_name *name = node->names; name != NULL; name = name->next) {
        update_shares(name);
    }
    if (node->names == NULL) {
        note_orphan(copy, node);
    }
    return node;
}

static void node_free(struct copy *copy, struct copy_node *node)
{
    HASH_DEL(copy->nodes, node); // NOLINT(clang-analyzer-core.NullDereference): uthash
    ARRAY_DONE(&node->children);
    content_unref(node->content);
    content_unref(node->xattrs);
    free(node);
}

void copy_sweep(struct copy *copy, void (*leaves)(void *arg, const struct copy_node *node),
                void *arg)
{
    while (copy->orphans != NULL) {
        struct copy_node *node = copy->orphans;
        copy->orphans = node->next_orphan;
        node->is_orphan = false;
        if (node->names != NULL || node == copy->root) {
            continue;
        }
        if (leaves != NULL) {
            leaves(arg, node);
        }
        unlink_children(copy, node);
        copy_set_needs_listing(copy, node, false);
        leave_wanted(copy, node);
        leave_changed(copy, node);
        count_attr(copy, node, WIRE(Attr, attr, ));
        node_free(copy, node);
    }
}

/* ---- whole copies ---- */

struct copy *copy_new(const Wire__Attr *root)
{
    struct copy *copy = xcalloc(1, sizeof *copy);
    copy->root = copy_put(copy, root);
    return copy;
}

void copy_free(struct copy *copy)
{
    while (copy != NULL && copy->nodes != NULL) {
        for (size_t i = 0; i < copy_child_count(copy->nodes); i++) {
            free(copy_child_at(copy->nodes, i));
        }
        node_free(copy, copy->nodes);
    }
    free(copy);
}

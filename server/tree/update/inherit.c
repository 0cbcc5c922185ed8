/* SPDX-License-Identifier: Apache-2.0
 *
 * Preserves the properties of a ZooKeeper application's node when a program replaces the node. Some programs rename a
 * new file over the old file (sed -i, rsync). Others rename the old file to a backup and then create a new file (vim,
 * sed -i.bak). The application should see its own node with new data. So the new file, the successor, inherits the old
 * file's ACL, `native` flag and kind.
 *
 * Invariants:
 *   1. A renamed file has at most one 'B' row under its ino. That row holds the file's name from before the last
 *      rename. A second 'B' row, under that name, points back to the file, unless another file has vacated the same
 *      name since.
 *   2. tree->has_vacated is set if any 'B' row might exist. While the flag is false, no such row is looked up.
 */
#include "server/tree/update/inherit.h"
#include "server/tree/tree_internal.h"

/* A new file inherits from a renamed file only if it takes the old name within this time after the rename. An editor
 * creates the new file at once, and an administrator does so soon afterwards. A file created later is unrelated. */
#define INHERIT_NS (INT64_C(600) * 1000000000)

/* ---- inheriting ---- */

static bool is_file(const struct node_attr *attr)
{
    return (attr->kind == NODE_FILE || attr->kind == NODE_PLAIN) && !node_shows_as_dir(attr);
}

/* True for a file that a ZooKeeper client created or that has a ZooKeeper ACL. */
static bool is_of_application(const struct node_attr *attr)
{
    return is_file(attr) && (!attr->native || attr->has_acl);
}

static bool may_inherit(const struct apply *apply, const struct node_attr *attr)
{
    return apply->tree->feature_level >= FEATURE_INHERIT && apply->who.zookeeper_len == 0 &&
           attr->native && is_file(attr);
}

void inherit_from(const struct apply *apply, struct node_attr *successor,
                  const struct node_attr *old, const uint8_t *acl, size_t len)
{
    uint32_t mode = successor->mode;

    if (!may_inherit(apply, successor) || !is_of_application(old)) {
        return;
    }
    successor->native = old->native;
    if (old->kind == NODE_PLAIN && successor->kind == NODE_FILE && !node_is_linked(successor)) {
        successor->kind = NODE_PLAIN; /* the application might create children later */
        successor->face = FACE_AS_FILE;
    }
    /* Give the successor a higher version than the old file, so that a conditional write with the old version fails. */
    if (successor->version <= old->version) {
        successor->version = old->version + 1;
    }
    acl_store(apply->tree, successor, acl, len);
    /* Restore the successor's own mode, which acl_store might have changed. However, if the ACL does not let everybody
     * read, group and others get only the read bits that the old file also had. */
    successor->mode = mode & (successor->mode | old->mode | ~MODE_OTHERS_READ);
}

/* ---- edits ---- */

bool inherit_is_edit(const struct tree *tree, const struct node_attr *successor,
                     const struct node_attr *old)
{
    /* The end of an ephemeral node releases a lock or a leadership, so its watchers must hear of that. */
    return tree->feature_level >= FEATURE_EDITS && !node_shows_as_dir(successor) &&
           !node_shows_as_dir(old) && old->owner == 0;
}

void inherit_version(struct node_attr *successor, uint32_t old_version)
{
    successor->has_replaced = true;
    if (successor->version <= old_version) {
        successor->version = old_version + 1;
    }
}

/* ---- vacated names ---- */

static struct row_key key_of_vacated_name(uint64_t parent, struct node_name name)
{
    return key_with_name(key_of(VACATED_ROW, parent), name);
}

void inherit_forget_vacated(struct tree *tree, const struct node_attr *attr)
{
    struct buffer name = {0};
    uint64_t parent = 0;

    if (tree->has_vacated && attr->moved != 0 &&
        row_get_numbered(tree, key_of(VACATED_ROW, attr->ino), &parent, &name)) {
        struct row_key key = key_of_vacated_name(parent, name_of(name.data, name.len));
        row_remove(tree, key_of(VACATED_ROW, attr->ino));
        const struct buffer *row = row_read(tree, key);
        if (row != NULL && get_be64(row->data) == attr->ino) {
            row_remove(tree, key);
        }
    }
    buffer_done(&name);
}

void inherit_note_vacated(const struct apply *apply, const struct node_attr *attr,
                          struct node_name name)
{
    struct tree *tree = apply->tree;
    uint8_t now[8];

    inherit_forget_vacated(tree, attr);
    if (tree->feature_level < FEATURE_INHERIT || !is_of_application(attr) || node_is_linked(attr)) {
        return;
    }
    tree->has_vacated = true;
    put_be64(now, (uint64_t)apply->now_ns);
    row_put_numbered(tree, key_of(VACATED_ROW, attr->ino), attr->parent, name);
    row_put_numbered(tree, key_of_vacated_name(attr->parent, name), attr->ino,
                     name_of(now, sizeof(now)));
}

void inherit_at_name(const struct apply *apply, struct node_attr *successor, uint64_t parent,
                     struct node_name name)
{
    struct tree *tree = apply->tree;
    struct node *old = &tree->scratch.walker;
    struct buffer *acl = &tree->scratch.acl;
    const struct buffer *row = tree->has_vacated && may_inherit(apply, successor)
                                   ? row_read(tree, key_of_vacated_name(parent, name))
                                   : NULL;

    if (row == NULL || apply->now_ns - (int64_t)get_be64(row->data + 8) > INHERIT_NS) {
        return;
    }
    CHECK(node_load(tree, get_be64(row->data), old));
    buffer_clear(acl);
    CHECK(!old->attr.has_acl || row_get(tree, key_of(ACL_ROW, old->attr.ino), acl));
    inherit_from(apply, successor, &old->attr, acl->data, acl->len);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Files that mounts put in the place of a ZooKeeper application's node. Editors and copying programs replace a file
 * with another (sed -i, rsync), or rename it to a backup and create a new one under its name (vim, sed -i.bak). The
 * application should see its own node with new data. So the new file, its successor, inherits the old one's ACL,
 * `native` flag and kind.
 *
 * Invariants:
 *   1. A file that a mount has renamed has at most one 'B' row under its ino, with the name that it vacated last. The
 *      'B' row of that name points to this file, or to a file that vacated the same name later.
 *   2. tree->has_vacated is set if any such row may exist, so that trees without them pay nothing.
 */
#include "server/tree/tree_inherit.h"

#include "common/check.h"
#include "common/version.h"

#define MODE_READ_OTHERS 0044u /* read bits of group and others */

/* How long a new file at a vacated name inherits from the old file. An editor creates the new file at once, an
 * administrator soon after; a later file is unrelated. */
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
        successor->kind = NODE_PLAIN; /* The application may create children under it. */
        successor->face = FACE_AS_FILE;
    }
    if (successor->version <= old->version) {
        successor->version =
            old->version + 1; /* A conditional write with the old version must fail. */
    }
    acl_store(apply->tree, successor, acl, len);
    /* The successor keeps its mode, but a restrictive ACL must not let more users of mounts read it than before. */
    successor->mode = mode & (successor->mode | old->mode | ~MODE_READ_OTHERS);
}

/* ---- vacated names ---- */

static bool note_any(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
    struct tree *tree = arg;

    (void)key, (void)key_len, (void)value, (void)value_len;
    tree->has_vacated = true;
    return false;
}

void inherit_load(struct tree *tree)
{
    struct row_key key = key_of_vacated(0);

    tree->has_vacated = false;
    row_scan(tree, &key, 1, note_any, tree);
}

void inherit_forget_vacated(struct tree *tree, const struct node_attr *attr)
{
    struct row_key key = key_of_vacated(attr->ino);
    struct buffer place = {0};
    struct node_name name;

    if (!tree->has_vacated || attr->moved == 0 || !row_get(tree, &key, &place)) {
        buffer_done(&place);
        return;
    }
    row_remove(tree, &key);
    name = (struct node_name){.bytes = place.data + 8, .len = place.len - 8};
    key = key_of_vacated_name(get_be64(place.data), name);
    if (row_get(tree, &key, &tree->scratch.value) &&
        get_be64(tree->scratch.value.data) == attr->ino) {
        row_remove(tree, &key);
    }
    buffer_done(&place);
}

void inherit_note_vacated(const struct apply *apply, const struct node_attr *attr,
                          struct node_name name)
{
    struct tree *tree = apply->tree;
    struct buffer *row = &tree->scratch.value;
    struct row_key key = key_of_vacated(attr->ino);

    inherit_forget_vacated(tree, attr);
    if (tree->feature_level < FEATURE_INHERIT || !is_of_application(attr) || node_is_linked(attr)) {
        return;
    }
    tree->has_vacated = true;
    buffer_clear(row);
    CHECK(buffer_append_be64(row, attr->parent) == ERR_OK);
    CHECK(buffer_append(row, name.bytes, name.len) == ERR_OK);
    row_put(tree, &key, row->data, row->len);
    buffer_clear(row);
    CHECK(buffer_append_be64(row, attr->ino) == ERR_OK);
    CHECK(buffer_append_be64(row, (uint64_t)apply->now_ns) == ERR_OK);
    key = key_of_vacated_name(attr->parent, name);
    row_put(tree, &key, row->data, row->len);
}

void inherit_at_name(const struct apply *apply, struct node_attr *successor, uint64_t parent,
                     struct node_name name)
{
    struct tree *tree = apply->tree;
    struct row_key key = key_of_vacated_name(parent, name);
    struct node *old = &tree->scratch.walker;

    if (!tree->has_vacated || !may_inherit(apply, successor) ||
        !row_get(tree, &key, &tree->scratch.value) ||
        apply->now_ns - (int64_t)get_be64(tree->scratch.value.data + 8) > INHERIT_NS) {
        return;
    }
    CHECK(node_load(tree, get_be64(tree->scratch.value.data), old));
    buffer_clear(&tree->scratch.acl);
    if (old->attr.has_acl) {
        key = key_of_acl(old->attr.ino);
        CHECK(row_get(tree, &key, &tree->scratch.acl));
    }
    inherit_from(apply, successor, &old->attr, tree->scratch.acl.data, tree->scratch.acl.len);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Hard links: files with several names.
 *
 * A file with one name is a single row, stored under that name. When it gets a second name, the row moves unchanged to
 * an 'F' row under its ino, and the 'N' row of each name only points there. When one name is left, the row moves back.
 * So files without links pay nothing. Large data, extended attributes, ACL and locks are keyed by ino and never move.
 *
 * Invariants:
 *   1. A file has an 'F' row exactly while it has more than one name. Then its 'P' row is empty, and each name has a
 *      'P' row of its own.
 *   2. Only a node that cannot have children may have several names. Otherwise a directory could have two parents.
 *   3. All names of a file lie below the same quotas, and end with the same session or with none.
 */
#include "server/tree/tree_internal.h"

#define LINK_FORMAT    3u /* must differ from the node formats in nodes/node.c */
#define LINK_ROW_BYTES 18u

static const struct row_field link_fields[] = {
    ROW_FIELD(link_row, kind, 1), ROW_FIELD(link_row, ino, 8), ROW_FIELD(link_row, moved, 8), {0}};

/* ---- rows ---- */

bool link_row_decode(const uint8_t *row, size_t len, struct link_row *out)
{
    CHECK_OP(len, >, 0);
    if (row[0] != LINK_FORMAT) {
        return false;
    }
    CHECK_OP(len, ==, LINK_ROW_BYTES);
    fields_decode(link_fields, row + 1, len - 1, out);
    return true;
}

void link_load_attr(struct tree *tree, const struct link_row *link, uint64_t parent,
                    struct buffer *row, struct node_attr *out)
{
    CHECK(row_get(tree, key_of(LINKED_ROW, link->ino), row));
    node_attr_decode(row->data, row->len, parent, out);
    CHECK(node_is_linked(out) && out->ino == link->ino && out->kind == link->kind);
    out->moved = link->moved;
}

void link_child_attr(struct tree *tree, uint64_t parent, const uint8_t *row, size_t len,
                     struct node_attr *out)
{
    struct link_row link;

    if (link_row_decode(row, len, &link)) {
        link_load_attr(tree, &link, parent, &tree->links.row, out);
    } else {
        node_attr_decode(row, len, parent, out);
    }
}

struct row_key key_of_link(uint64_t ino, uint64_t parent, struct node_name name)
{
    return key_with_name(key_of_pair(PATH_ROW, ino, parent), name);
}

void link_store_name(struct tree *tree, const struct node *node)
{
    const struct node_attr *attr = &node->attr;
    const struct row_key key = key_of_child(attr->parent, node->name);
    uint8_t row[LINK_ROW_BYTES] = {LINK_FORMAT};

    fields_encode(link_fields, &(struct link_row){attr->kind, attr->ino, attr->moved}, row + 1);
    past_keep(tree, attr, key);
    row_put(tree, key, row, sizeof(row));
    row_put(tree, key_of_link(attr->ino, attr->parent, node->name), "", 0);
}

/* ---- names ---- */

static void add_link(struct tree *tree, uint64_t parent, struct node_name name)
{
    append(&tree->links.names, &(struct link_name){parent, {.len = name.len}},
           sizeof(struct link_name));
    append(&tree->links.bytes, name.bytes, name.len);
}

/* Collects one name of a hard-linked file. The key of the 'P' row holds both the parent and the name. */
static bool gather_name(void *arg, const struct row *row)
{
    add_link(arg, row_second(row), row_name(row));
    return true;
}

static bool gather_first(void *arg, const struct row *row)
{
    return !gather_name(arg, row);
}

/* Returns the first name of a hard-linked file. Directories whose ino is less than `parent` are skipped. */
static struct link_name first_name(struct tree *tree, uint64_t ino, uint64_t parent)
{
    buffer_clear(&tree->links.names);
    buffer_clear(&tree->links.bytes);
    CHECK(!row_scan(tree, key_of_pair(PATH_ROW, ino, parent), NUMBER_PREFIX_BYTES, gather_first,
                    tree));
    return (struct link_name){link_name_at(tree, 0)->parent,
                              name_of(tree->links.bytes.data, tree->links.bytes.len)};
}

struct link_name link_first_name(struct tree *tree, uint64_t ino)
{
    return first_name(tree, ino, ROOT_INO);
}

size_t link_names(struct tree *tree, const struct node *node)
{
    size_t at = 0;

    buffer_clear(&tree->links.names);
    buffer_clear(&tree->links.bytes);
    if (node_is_linked(&node->attr)) {
        row_scan(tree, key_of_pair(PATH_ROW, node->attr.ino, ROOT_INO), NUMBER_PREFIX_BYTES,
                 gather_name, tree);
    } else {
        add_link(tree, node->attr.parent, node->name);
    }
    CHECK_OP(tree->links.names.len, ==, node->attr.links * sizeof(struct link_name));
    /* Set the pointers to the names only now, because appending may have moved the buffer. */
    for (size_t i = 0; i < node->attr.links; i++) {
        struct link_name *link = (struct link_name *)(void *)tree->links.names.data + i;
        /* The root's name is empty, so the buffer may have no memory. */
        link->name.bytes = link->name.len != 0 ? tree->links.bytes.data + at : (const uint8_t *)"";
        at += link->name.len;
    }
    return (size_t)node->attr.links;
}

const struct link_name *link_name_at(const struct tree *tree, size_t i)
{
    CHECK_OP(i, <, tree->links.names.len / sizeof(struct link_name));
    return (const struct link_name *)(const void *)tree->links.names.data + i;
}

void tree_names(struct tree *tree, uint64_t ino, tree_name_fn *each, void *arg)
{
    struct node node = {.row = {0}};

    if (!node_load(tree, ino, &node) || !node_is_linked(&node.attr)) {
        node_done(&node);
        return;
    }
    size_t count = link_names(tree, &node);
    /* Detach the buffers from the tree, because each() might call functions that overwrite tree->links. */
    struct buffer names = tree->links.names;
    struct buffer bytes = tree->links.bytes;

    tree->links.names = (struct buffer){0};
    tree->links.bytes = (struct buffer){0};
    for (size_t i = 0; i < count; i++) {
        const struct link_name *name = (const struct link_name *)(const void *)names.data + i;
        CHECK(node_load_child(tree, name->parent, name->name, &node));
        each(arg, name->parent, name->name, node.attr.moved);
    }
    buffer_done(&names);
    buffer_done(&bytes);
    node_done(&node);
}

bool link_load_in(struct tree *tree, uint64_t ino, uint64_t parent, struct node *out)
{
    if (!node_load(tree, ino, out)) {
        return false;
    }
    if (node_is_linked(&out->attr) && out->attr.parent != parent) {
        struct link_name first = first_name(tree, ino, parent);
        CHECK(first.parent == parent && node_load_child(tree, parent, first.name, out));
    }
    return true;
}

bool link_load_made(struct tree *tree, uint64_t ino, uint64_t zxid, struct node *out)
{
    if (!node_load(tree, ino, out)) {
        return false;
    }
    if (!node_is_linked(&out->attr)) {
        /* Below FEATURE_LINKS, a file's name counts as its original name even after a rename. */
        bool is_first = tree->feature_level < FEATURE_LINKS || out->attr.moved == 0;
        return (out->attr.czxid == zxid && is_first) || out->attr.moved == zxid;
    }
    /* For the original name of a file, `moved` is 0. */
    uint64_t moved = out->attr.czxid == zxid ? 0 : zxid;
    size_t count = link_names(tree, out);
    for (size_t i = 0; i < count && out->attr.moved != moved; i++) {
        const struct link_name *link = link_name_at(tree, i);
        CHECK(node_load_child(tree, link->parent, link->name, out));
    }
    return out->attr.moved == moved;
}

/* ---- removing a name ---- */

/* ---- link(2) ---- */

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
#include "server/tree/ops/operation.h"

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
        link->name.bytes = tree->links.bytes.data + at;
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

/* Moves a file's row back from its 'F' key to the key of its only remaining name. */
static void move_back(struct tree *tree, struct node *node)
{
    uint64_t ino = node->attr.ino;
    struct link_name last = link_first_name(tree, ino);
    const struct buffer *row = row_read(tree, key_of_child(last.parent, last.name));
    struct link_row link;

    CHECK(row != NULL && link_row_decode(row->data, row->len, &link));
    row_remove(tree, key_of_link(ino, last.parent, last.name));
    past_remove(tree, &node->attr, key_of(LINKED_ROW, ino));
    node->attr.parent = last.parent;
    node->attr.moved = link.moved;
    node_set_name(node, last.name);
    node_store_path(tree, node);
}

void link_drop(struct apply *apply, struct node *node)
{
    struct tree *tree = apply->tree;
    uint64_t parent = node->attr.parent;
    uint64_t moved = node->attr.moved;

    if (!node_is_linked(&node->attr)) {
        node_remove(tree, node);
        node->attr.links = 0;
        return;
    }
    struct node_name name =
        tree_event_name(tree, node->name); /* a copy, to restore the name at the end */
    node_unlink(tree, node);
    ephemeral_count_name(tree, &node->attr, -1);
    node->attr.links--;
    attr_touch(apply, &node->attr);
    if (!node_is_linked(&node->attr)) {
        move_back(tree, node);
    }
    node_store(tree, node);
    node->attr.parent = parent;
    node->attr.moved = moved;
    node_set_name(node, name);
}

/* ---- link(2) ---- */

bool link_is_valid(const void *message)
{
    const Wire__LinkOp *op = message;

    return address_is_valid(op->at) && address_is_valid(op->to);
}

/* True if the user may create a hard link to the file. The rules are those of Linux's fs.protected_hardlinks. A user
 * other than the owner needs read and write permission. Such a user can only link a regular file that does not run
 * set-user-ID or set-group-ID. */
static bool may_be_linked_by(struct tree *tree, const struct node_attr *attr,
                             const struct tree_identity *who)
{
    bool is_special =
        (attr->mode & MODE_SETUID) != 0 ||
        (attr->mode & (MODE_SETGID | MODE_GROUP_EXECS)) == (MODE_SETGID | MODE_GROUP_EXECS);
    bool is_file = attr->kind == NODE_FILE || attr->kind == NODE_PLAIN;

    return access_is_owner(attr, who) ||
           (is_file && !is_special &&
            access_check(tree, attr, who, ACCESS_READ | ACCESS_WRITE) == ERR_OK);
}

/* Checks that the node at `from` may get the name `to`. The parent directory of `to` must exist. */
static enum err check(struct apply *apply, const struct place *from, const struct place *to)
{
    const struct node_attr *attr = &from->node->attr;
    const struct zk_quota_change usage = {.at = {.dir = to->parent->attr.ino,
                                                 .name = to->name,
                                                 .nodes = 1,
                                                 .bytes = (int64_t)attr->data_bytes}};
    enum err err =
        access_check(apply->tree, &to->parent->attr, &apply->who, ACCESS_WRITE | ACCESS_SEARCH);

    if (err != ERR_OK) {
        return err;
    }
    if (node_shows_as_dir(attr) || attr->children != 0 ||
        history_has_setting(apply->tree, attr->ino) ||
        (apply->tree->feature_level >= FEATURE_RESTORES && quota_is_on(apply->tree, attr->ino)) ||
        !may_be_linked_by(apply->tree, attr, &apply->who)) {
        return ERR_PERM;
    }
    if (attr->links >= FILE_NAMES_MAX) {
        return ERR_TOO_MANY_LINKS;
    }
    err = ephemeral_check_link(apply->tree, attr, &to->parent->attr);
    if (err == ERR_OK) {
        err = quota_check_move(apply->tree, attr->parent, to->parent->attr.ino);
    }
    if (err == ERR_OK) {
        err = history_check_move(apply->tree, attr->parent, to->parent->attr.ino);
    }
    return err != ERR_OK ? err : zk_quota_check(apply, &usage);
}

/* Turns a PLAIN node into a FILE before the node gets a hard link. A PLAIN node could get children and would then be a
 * directory with two parents. `native` is unchanged, so ZooKeeper clients keep their access. */
static void become_file(struct tree *tree, struct node_attr *attr)
{
    if (attr->kind == NODE_PLAIN) {
        /* The path cache might hold this node as a directory. Clear the cache now, because removing a FILE does not
         * clear it. */
        path_cache_clear(tree);
        attr->kind = NODE_FILE;
        attr->face = FACE_BY_CONTENT;
        attr->lifetime = attr->owner != 0 ? attr->lifetime : LIFE_PERSISTENT;
    }
}

enum err tree_link(struct apply *apply, const void *message)
{
    const Wire__LinkOp *op = message;
    struct tree *tree = apply->tree;
    struct place *from = &tree->scratch.at;
    struct place *to = &tree->scratch.to;
    struct tree_address to_at = address_from_wire(op->to);
    enum err err = place_find_wire(apply, op->at, from);

    if (err == ERR_OK) {
        err = place_resolve(tree, &to_at, &apply->who, to);
    }
    if (err == ERR_OK) {
        err = to->has_node ? ERR_EXISTS : check(apply, from, to);
    }
    if (err != ERR_OK) {
        return err;
    }
    struct node *node = from->node;
    if (to->parent->attr.ino == node->attr.ino) {
        return ERR_NOT_DIR; /* a PLAIN node cannot be linked into itself */
    }
    become_file(tree, &node->attr);
    attr_touch(apply, &node->attr);
    if (++node->attr.links == 2) { /* turn the file's original name into a link as well */
        node_store_path(tree, node);
        row_put(tree, key_of(PATH_ROW, node->attr.ino), "", 0);
    }
    node->attr.parent = to->parent->attr.ino;
    node->attr.moved = apply->zxid;
    node_set_name(node, to->name);
    node_store_path(tree, node);
    node_store(tree, node);
    ephemeral_count_name(tree, &node->attr, 1);
    dir_add_child(apply, to->parent, node, tree_event_name(tree, to->name));
    return ERR_OK;
}

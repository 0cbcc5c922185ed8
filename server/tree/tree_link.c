/* SPDX-License-Identifier: Apache-2.0
 *
 * Hard links: files with several names.
 *
 * A file with one name is a single row, stored under that name. When it gets a second name, the row moves unchanged to
 * an 'F' row under its ino, and the 'N' row of each name only points there. When one name is left, the row moves back.
 * So files without links pay nothing. Large data, attributes, ACL and locks are keyed by ino and never move.
 *
 * Invariants:
 *   1. A file has an 'F' row exactly while it has more than one name. Then its 'P' row is empty, and each name has a
 *      'P' row of its own.
 *   2. Only a node that cannot have children has several names; else a directory could have two parents.
 *   3. All names of a file lie below the same quotas, and end with the same session or with none.
 */
#include <string.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_operation.h"

#define LINK_FORMAT 3u /* must differ from the node formats in tree_node.c */

enum link_offset {
    LINK_VERSION_OF_FORMAT = 0,
    LINK_KIND = 1,
    LINK_INO = 2,
    LINK_MOVED = 10,
    LINK_ROW_BYTES = 18,
};

/* ---- rows ---- */

bool link_row_decode(const uint8_t *row, size_t len, struct link_row *out)
{
    CHECK_OP(len, >, LINK_VERSION_OF_FORMAT);
    if (row[LINK_VERSION_OF_FORMAT] != LINK_FORMAT) {
        return false;
    }
    CHECK_OP(len, ==, LINK_ROW_BYTES);
    *out = (struct link_row){
        .kind = (enum node_kind)row[LINK_KIND],
        .ino = get_be64(row + LINK_INO),
        .moved = get_be64(row + LINK_MOVED),
    };
    return true;
}

void link_load_attr(struct tree *tree, const struct link_row *link, uint64_t parent,
                    struct buffer *row, struct node_attr *out)
{
    struct row_key key = key_of_linked(link->ino);

    CHECK(row_get(tree, &key, row));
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

void link_store_name(struct tree *tree, const struct node *node)
{
    struct row_key key = key_of_child(node->attr.parent, node->name.bytes, node->name.len);
    uint8_t row[LINK_ROW_BYTES];

    row[LINK_VERSION_OF_FORMAT] = LINK_FORMAT;
    row[LINK_KIND] = (uint8_t)node->attr.kind;
    put_be64(row + LINK_INO, node->attr.ino);
    put_be64(row + LINK_MOVED, node->attr.moved);
    past_keep(tree, &node->attr, &key);
    row_put(tree, &key, row, sizeof(row));
    key = key_of_path_name(node->attr.ino, node->attr.parent, node->name);
    row_put(tree, &key, "", 0);
}

/* ---- names ---- */

static void add_link(struct tree *tree, uint64_t parent, const uint8_t *name, size_t len)
{
    const struct link_name link = {.parent = parent, .name = {.len = len}};

    CHECK(buffer_append(&tree->links.names, &link, sizeof(link)) == ERR_OK);
    CHECK(buffer_append(&tree->links.bytes, name, len) == ERR_OK);
}

/* The 'P' row of a name has all its information in the key. */
static bool gather_name(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                        size_t value_len)
{
    size_t len = 0;
    const uint8_t *name = key_name(key, key_len, &len);

    (void)value;
    (void)value_len;
    add_link(arg, get_be64(key + 9), name, len);
    return true;
}

size_t link_names(struct tree *tree, const struct node *node)
{
    struct row_key key = key_of_path_in(node->attr.ino, ROOT_INO);
    size_t at = 0;

    buffer_clear(&tree->links.names);
    buffer_clear(&tree->links.bytes);
    if (node_is_linked(&node->attr)) {
        row_scan(tree, &key, 9, gather_name, tree);
    } else {
        add_link(tree, node->attr.parent, node->name.bytes, node->name.len);
    }
    CHECK_OP(tree->links.names.len, ==, node->attr.links * sizeof(struct link_name));
    for (size_t i = 0; i < node->attr.links; i++) { /* tree->links.bytes no longer moves */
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
    struct buffer names = tree->links.names; /* each() may ask for the names of other nodes */
    struct buffer bytes = tree->links.bytes;

    tree->links.names = (struct buffer){0};
    tree->links.bytes = (struct buffer){0};
    for (size_t i = 0; i < count; i++) {
        const struct link_name *name = (const struct link_name *)(const void *)names.data + i;
        CHECK(node_load_child(tree, name->parent, name->name.bytes, name->name.len, &node));
        each(arg, name->parent, name->name, node.attr.moved);
    }
    buffer_done(&names);
    buffer_done(&bytes);
    node_done(&node);
}

static bool gather_first(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                         size_t value_len)
{
    (void)gather_name(arg, key, key_len, value, value_len);
    return false;
}

/* The first name of a hard-linked file whose key shares prefix_len bytes with `from`. */
static struct link_name first_name(struct tree *tree, const struct row_key *from, size_t prefix_len)
{
    struct link_name first;

    buffer_clear(&tree->links.names);
    buffer_clear(&tree->links.bytes);
    row_scan(tree, from, prefix_len, gather_first, tree);
    CHECK_OP(tree->links.names.len, ==, sizeof(first));
    first = *link_name_at(tree, 0);
    first.name.bytes = tree->links.bytes.data;
    return first;
}

static void load_by(struct tree *tree, const struct link_name *name, struct node *out)
{
    CHECK(node_load_child(tree, name->parent, name->name.bytes, name->name.len, out));
}

void link_load_first(struct tree *tree, uint64_t ino, struct node *out)
{
    struct row_key key = key_of_path_in(ino, ROOT_INO);
    struct link_name name = first_name(tree, &key, 9);

    load_by(tree, &name, out);
}

uint64_t link_first_parent(struct tree *tree, uint64_t ino)
{
    struct row_key key = key_of_path_in(ino, ROOT_INO);

    return first_name(tree, &key, 9).parent;
}

bool link_load_in(struct tree *tree, uint64_t ino, uint64_t parent, struct node *out)
{
    struct row_key key = key_of_path_in(ino, parent);
    struct link_name name;

    if (!node_load(tree, ino, out)) {
        return false;
    }
    if (node_is_linked(&out->attr) && out->attr.parent != parent) {
        name = first_name(tree, &key, key.len);
        load_by(tree, &name, out);
    }
    return true;
}

bool link_load_made(struct tree *tree, uint64_t ino, uint64_t zxid, struct node *out)
{
    size_t count = 0;

    if (!node_load(tree, ino, out)) {
        return false;
    }
    if (!node_is_linked(&out->attr)) {
        /* Below FEATURE_LINKS, a file counts as the result of its create even after a rename. */
        bool is_first = tree->feature_level < FEATURE_LINKS || out->attr.moved == 0;
        return (out->attr.czxid == zxid && is_first) || out->attr.moved == zxid;
    }
    /* The name that a file was created with has `moved` 0. */
    uint64_t moved = out->attr.czxid == zxid ? 0 : zxid;
    count = link_names(tree, out);
    for (size_t i = 0; i < count && out->attr.moved != moved; i++) {
        load_by(tree, link_name_at(tree, i), out);
    }
    return out->attr.moved == moved;
}

/* ---- adding a name ---- */

/* Adds a name to a node that was loaded by one of its existing names. */
static void add_name(struct tree *tree, struct node *node, uint64_t parent, struct node_name name,
                     uint64_t zxid)
{
    struct row_key key = key_of_path(node->attr.ino);

    node->attr.links++;
    if (node->attr.links == 2) {
        node_store_path(tree, node);
        row_put(tree, &key, "", 0);
    }
    node->attr.parent = parent;
    node->attr.moved = zxid;
    node_set_name(node, name);
    node_store_path(tree, node);
    node_store(tree, node);
}

/* ---- removing a name ---- */

/* Moves a file back under its only remaining name. */
static void move_back(struct tree *tree, struct node *node)
{
    uint64_t ino = node->attr.ino;
    struct row_key key = key_of_path_in(ino, ROOT_INO);
    struct link_name last = first_name(tree, &key, 9);
    struct link_row link;

    key = key_of_child(last.parent, last.name.bytes, last.name.len);
    CHECK(row_get(tree, &key, &tree->scratch.value));
    CHECK(link_row_decode(tree->scratch.value.data, tree->scratch.value.len, &link));
    key = key_of_path_name(ino, last.parent, last.name);
    row_remove(tree, &key);
    key = key_of_linked(ino);
    past_keep(tree, &node->attr, &key);
    row_remove(tree, &key);
    node->attr.parent = last.parent;
    node->attr.moved = link.moved;
    node_set_name(node, last.name);
    node_store_path(tree, node);
}

void link_drop(struct apply *apply, struct node *node)
{
    struct tree *tree = apply->tree;
    struct node_name name;
    uint64_t parent = node->attr.parent;
    uint64_t moved = node->attr.moved;

    if (!node_is_linked(&node->attr)) {
        node_remove(tree, node);
        node->attr.links = 0;
        return;
    }
    name = tree_event_name(tree, node->name); /* copy the name: it is needed again */
    node_unlink(tree, node);
    ephemeral_name_removed(tree, &node->attr);
    node->attr.links--;
    node->attr.ctime_ns = apply->now_ns;
    node->attr.azxid = apply->zxid;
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

/* Like Linux's fs.protected_hardlinks: users may not pin a file by a link unless they could have made such a file
 * themselves. */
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

/* Checks that the node at `from` may get the name `to`, whose directory exists. */
static enum err check(struct apply *apply, const struct place *from, const struct place *to)
{
    const struct node_attr *attr = &from->node->attr;
    const struct zk_quota_step step = {.dir = to->parent->attr.ino,
                                       .name = to->name,
                                       .nodes = 1,
                                       .bytes = (int64_t)attr->data_bytes};
    enum err err =
        access_check(apply->tree, &to->parent->attr, &apply->who, ACCESS_WRITE | ACCESS_SEARCH);

    if (err != ERR_OK) {
        return err;
    }
    if (node_shows_as_dir(attr) || attr->children != 0 ||
        history_is_border(apply->tree, attr->ino) ||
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
    if (err != ERR_OK) {
        return err;
    }
    return zk_quota_check(apply, &step, 1);
}

/* Turns a PLAIN node into a FILE; else it could get children and be a directory with two parents. `native` is
 * unchanged, so ZooKeeper clients keep their access. */
static void become_file(struct tree *tree, struct node_attr *attr)
{
    if (attr->kind == NODE_PLAIN) {
        /* The cached path may end at this node, and removing a FILE would not clear the cache. */
        path_cache_clear(tree);
        attr->kind = NODE_FILE;
        attr->face = FACE_BY_CONTENT;
        attr->lifetime = attr->owner != 0 ? attr->lifetime : LIFE_PERSISTENT;
    }
}

static void fill_in(struct tree *tree, const struct place *from, const struct place *to,
                    struct tree_result *out)
{
    out->ino = from->node->attr.ino;
    out->has_attr = true;
    out->attr = from->node->attr;
    out->has_parent_attr = true;
    out->parent_attr = to->parent->attr;
    out->name = tree_event_name(tree, to->name);
    out->created = true;
}

enum err tree_link(struct apply *apply, const void *message)
{
    const Wire__LinkOp *op = message;
    struct tree *tree = apply->tree;
    struct place *from = &tree->scratch.at;
    struct place *to = &tree->scratch.to;
    struct tree_address from_at = address_from_wire(op->at);
    struct tree_address to_at = address_from_wire(op->to);
    enum err err = place_find(tree, &from_at, &apply->who, from);

    if (err != ERR_OK) {
        return err;
    }
    err = place_resolve(tree, &to_at, &apply->who, to);
    if (err != ERR_OK) {
        return err;
    }
    if (to->has_node) {
        return ERR_EXISTS;
    }
    err = check(apply, from, to);
    if (err == ERR_OK && to->parent->attr.ino == from->node->attr.ino) {
        err = ERR_NOT_DIR; /* a PLAIN node, which would be its own directory */
    }
    if (err != ERR_OK) {
        return err;
    }
    become_file(tree, &from->node->attr);
    from->node->attr.ctime_ns = apply->now_ns;
    from->node->attr.azxid = apply->zxid;
    add_name(tree, from->node, to->parent->attr.ino, to->name, apply->zxid);
    ephemeral_name_added(tree, &from->node->attr);
    dir_changed(apply, to->parent, DIR_ADDED, /* was a directory */ false,
                /* is a directory */ false);
    node_store(tree, to->parent);
    tree_event_add(apply, CHANGE_CREATED, from->node)->parent_attr = to->parent->attr;
    zk_quota_charge(apply,
                    &(struct zk_quota_step){.dir = to->parent->attr.ino,
                                            .name = to->name,
                                            .nodes = 1,
                                            .bytes = (int64_t)from->node->attr.data_bytes},
                    1);
    fill_in(tree, from, to, apply->out);
    return ERR_OK;
}

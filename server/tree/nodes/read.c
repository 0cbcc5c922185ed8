/* SPDX-License-Identifier: Apache-2.0
 *
 * The reads of tree.h: attributes, data, listings and paths. They change no row.
 */
#include "common/node/posix_acl.h"
#include "server/tree/nodes/data.h"
#include "server/tree/nodes/xattr.h"
#include "server/tree/tree_internal.h"

enum err tree_lookup(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, struct node_attr *out,
                     struct node_attr *parent_attr)
{
    struct place *place = &tree->scratch.at;
    enum err err = place_find(tree, at, who, place);

    if (err == ERR_OK) {
        *out = place->node->attr;
    }
    if (parent_attr != NULL) {
        if (err == ERR_OK && at->zxid == 0) {
            place_load_parent(tree, place);
        }
        bool is_known = at->zxid == 0 && (err == ERR_OK || err == ERR_NO_NODE) && place->has_parent;
        *parent_attr = is_known ? place->parent->attr : (struct node_attr){.ino = UINT64_MAX};
    }
    return err;
}

enum err tree_lookup_moved(struct tree *tree, const struct tree_address *at,
                           const struct tree_identity *who, struct node_attr *out,
                           uint64_t *out_moved)
{
    enum err err = tree_lookup(tree, at, who, out, /* parent */ NULL);

    *out_moved = err == ERR_OK ? tree->scratch.at.moved : 0;
    return err;
}

/* Finds a node and checks that the caller may read its content. */
static enum err find_readable(struct tree *tree, const struct tree_address *at,
                              const struct tree_identity *who, struct place *place)
{
    enum err err = place_find(tree, at, who, place);

    if (err != ERR_OK || (place->node->attr.kind == NODE_SYMLINK && who->zookeeper_len == 0)) {
        return err; /* a symlink needs no read permission, except for ZooKeeper clients */
    }
    return access_check_node(tree, &place->node->attr, who, ACCESS_READ, ACL_READ);
}

enum err tree_read(struct tree *tree, const struct tree_address *at,
                   const struct tree_identity *who, uint64_t offset, uint64_t bytes_max,
                   struct node_attr *out_attr, struct buffer *out)
{
    struct place *place = &tree->scratch.at;
    enum err err = find_readable(tree, at, who, place);

    const struct node_attr *attr = &place->node->attr;
    /* A directory's data is treated like a file inside the directory, so a ZooKeeper client needs search permission to
     * read it. */
    if (err == ERR_OK && attr->kind == NODE_DIR && attr->data_bytes != 0 &&
        who->zookeeper_len != 0) {
        err = access_check_search(tree, attr, who);
    }
    if (err == ERR_OK) {
        err = past_check_present(tree, place->node, at, who);
    }
    if (err != ERR_OK) {
        return err;
    }
    *out_attr = *attr;
    if (offset >= attr->data_bytes) {
        return ERR_OK;
    }
    return data_read(tree, place->node, offset, MIN(bytes_max, attr->data_bytes - offset), out);
}

enum err tree_xattrs(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, tree_xattr_fn *each, void *arg,
                     struct node_attr *out_attr, struct buffer *out_holder)
{
    struct place *place = &tree->scratch.at;
    enum err err = find_readable(tree, at, who, place);

    buffer_clear(out_holder);
    if (err == ERR_ACCESS && place_find(tree, at, who, place) == ERR_OK &&
        xattr_get(tree, &place->node->attr, POSIX_ACL_ACCESS, &tree->scratch.acl)) {
        *out_attr = place->node->attr;
        xattrs_each(tree, out_attr, XATTRS_ACLS, each, arg);
        return ERR_OK;
    }
    if (err != ERR_OK) {
        return err;
    }
    *out_attr = place->node->attr;
    xattrs_each(tree, out_attr, who->trusted ? XATTRS_ALL : XATTRS_OPEN, each, arg);
    struct node_name holder = node_holder(place->node);
    buffer_append(out_holder, holder.bytes, holder.len);
    return out_holder->err;
}

enum err tree_writer(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, struct buffer *out, int64_t *out_time_ns)
{
    enum err err = find_readable(tree, at, who, &tree->scratch.at);

    buffer_clear(out);
    *out_time_ns = 0;
    if (err != ERR_OK) {
        return err;
    }
    struct node_name writer = node_writer(tree->scratch.at.node, out_time_ns);
    buffer_append(out, writer.bytes, writer.len);
    return out->err;
}

/* A listing in progress. */
struct children {
    struct tree *tree;
    tree_child_fn *each;
    void *arg;
    uint64_t cookie; /* cookie of the previous child */
};

static bool child_found(void *arg, const struct row *row)
{
    struct children *children = arg;
    struct node_name name = row_name(row);
    uint64_t previous = children->cookie;
    struct node_attr attr;

    link_child_attr(children->tree, get_be64(row->key + 1), row->value, row->value_len, &attr);
    children->cookie = row_second(row);
    return children->each(children->arg, name.bytes, name.len, children->cookie,
                          children->cookie == previous, &attr);
}

/* NOLINTNEXTLINE(readability-function-size): the address, the reader and two results of a read. */
enum err tree_children(struct tree *tree, const struct tree_address *at,
                       const struct tree_identity *who, uint64_t cookie, tree_child_fn *each,
                       void *arg, struct node_attr *out_attr, bool *out_end)
{
    struct place *place = &tree->scratch.at;
    struct children children = {.tree = tree, .each = each, .arg = arg};
    enum err err = place_find(tree, at, who, place);

    *out_end = false;
    if (err != ERR_OK) {
        return err;
    }
    if (!node_may_have_children(&place->node->attr) && who->zookeeper_len == 0) {
        return ERR_NOT_DIR;
    }
    err = access_check_node(tree, &place->node->attr, who, ACCESS_READ, ACL_READ);
    if (err != ERR_OK) {
        return err;
    }
    *out_attr = place->node->attr;
    /* For a past directory, only the attributes are read here. tree_past_children lists the children. */
    CHECK(cookie == UINT64_MAX || at->zxid == 0);
    *out_end = cookie == UINT64_MAX ||
               row_scan_children(tree, out_attr->ino, cookie + 1, child_found, &children);
    return ERR_OK;
}

/* A listing of names alone. */
struct child_names {
    tree_child_name_fn *each;
    void *arg;
};

static bool name_found(void *arg, const struct row *row)
{
    const struct child_names *names = arg;

    return names->each(names->arg, row_name(row), row_second(row));
}

bool tree_child_names(struct tree *tree, uint64_t dir, uint64_t cookie, tree_child_name_fn *each,
                      void *arg)
{
    return row_scan_children(tree, dir, cookie + 1, name_found, &(struct child_names){each, arg});
}

struct tree_moment tree_now(const struct tree *tree)
{
    return (struct tree_moment){.zxid = tree->index, .next_ino = tree->next_ino};
}

bool tree_was_named(const struct tree_moment *then, uint64_t ino, uint64_t moved)
{
    return ino < then->next_ino && moved <= then->zxid;
}

enum err tree_path(struct tree *tree, uint64_t ino, struct buffer *out)
{
    struct place *place = &tree->scratch.at;

    buffer_clear(out);
    if (!place_load(tree, ino, place)) {
        return ERR_STALE;
    }
    for (uint64_t steps = 0; place->node->attr.ino != ROOT_INO; steps++) {
        CHECK_OP(steps, <=, tree->node_count);
        path_prepend(out, place->node->name);
        CHECK(node_load(tree, place->node->attr.parent, place->node));
    }
    CHECK(buffer_reserve(out, 2) != NULL);
    if (out->len == 0) {
        out->data[out->len++] = '/';
    }
    out->data[out->len] = '\0';
    return ERR_OK;
}

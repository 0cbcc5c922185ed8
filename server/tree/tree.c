/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree as a whole: its state row, its initialisation, and the reads, which change no row.
 *
 * Invariant: between two entries, the counters in memory equal those in the state row.
 */
#include "server/tree/tree.h"

#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_inherit.h"
#include "server/tree/tree_internal.h"
#include "server/tree/tree_lock.h"
#include "server/tree/tree_patch.h"
#include "server/tree/tree_posix_acl.h"

/* Formats of the state row. The newest is written; data folders of older releases may hold the others. */
#define STATE_FORMAT_BASE  1u
#define STATE_FORMAT_LEVEL 2u
#define STATE_FORMAT_OWNED 3u
#define ROOT_MODE          0755u

enum state_offset {
    STATE_VERSION_OF_FORMAT = 0,
    STATE_INDEX = 1,
    STATE_TERM = 9,
    STATE_TIME = 17,
    STATE_DIGEST = 25,
    STATE_NEXT_INO = 33,
    STATE_NODE_COUNT = 41,
    STATE_DATA_BYTES = 49,
    STATE_SESSION_COUNT = 57,
    STATE_ROW_BYTES_BASE = 65,
    STATE_FEATURE_LEVEL = 65,
    STATE_ROW_BYTES_LEVEL = 69,
    STATE_OWNED_COUNT = 69,
    STATE_ROW_BYTES = 77,
};

static size_t state_row_bytes(uint8_t format)
{
    CHECK(format >= STATE_FORMAT_BASE && format <= STATE_FORMAT_OWNED);
    return format == STATE_FORMAT_BASE    ? STATE_ROW_BYTES_BASE
           : format == STATE_FORMAT_LEVEL ? STATE_ROW_BYTES_LEVEL
                                          : STATE_ROW_BYTES;
}

/* ---- state ---- */

/* The digest does not cover the state row, because that row contains the digest. */
void tree_state_store(struct tree *tree)
{
    struct row_key key = key_of_state();
    uint8_t row[STATE_ROW_BYTES];

    row[STATE_VERSION_OF_FORMAT] = STATE_FORMAT_OWNED;
    put_be64(row + STATE_INDEX, tree->index);
    put_be64(row + STATE_TERM, tree->term);
    put_be64(row + STATE_TIME, (uint64_t)tree->time_ns);
    put_be64(row + STATE_DIGEST, tree->digest);
    put_be64(row + STATE_NEXT_INO, tree->next_ino);
    put_be64(row + STATE_NODE_COUNT, tree->node_count);
    put_be64(row + STATE_DATA_BYTES, tree->data_bytes);
    put_be64(row + STATE_SESSION_COUNT, tree->session_count);
    put_be32(row + STATE_FEATURE_LEVEL, tree->feature_level);
    put_be64(row + STATE_OWNED_COUNT, tree->owned_count);
    tree->kv.put(tree->kv.context, key.bytes, key.len, row, sizeof(row));
}

/* Validates a state row and returns its format. */
static uint8_t state_check(const struct buffer *row)
{
    CHECK_OP(row->len, >=, STATE_ROW_BYTES_BASE);
    CHECK_OP(row->len, ==, state_row_bytes(row->data[STATE_VERSION_OF_FORMAT]));
    return row->data[STATE_VERSION_OF_FORMAT];
}

static bool state_load(struct tree *tree)
{
    struct row_key key = key_of_state();
    const uint8_t *row = NULL;
    uint8_t format = 0;

    if (!row_get(tree, &key, &tree->scratch.value)) {
        return false;
    }
    row = tree->scratch.value.data;
    format = state_check(&tree->scratch.value);
    tree->index = get_be64(row + STATE_INDEX);
    tree->term = get_be64(row + STATE_TERM);
    tree->time_ns = (int64_t)get_be64(row + STATE_TIME);
    tree->digest = get_be64(row + STATE_DIGEST);
    tree->next_ino = get_be64(row + STATE_NEXT_INO);
    tree->node_count = get_be64(row + STATE_NODE_COUNT);
    tree->data_bytes = get_be64(row + STATE_DATA_BYTES);
    tree->session_count = get_be64(row + STATE_SESSION_COUNT);
    tree->feature_level =
        format != STATE_FORMAT_BASE ? get_be32(row + STATE_FEATURE_LEVEL) : FEATURE_BASE;
    tree->owned_count = format == STATE_FORMAT_OWNED ? get_be64(row + STATE_OWNED_COUNT) : 0;
    return true;
}

/* Writes the rows of an empty tree, which are the same on every replica. */
static void found(struct tree *tree)
{
    struct node *root = tree->scratch.at.node;

    node_init(root, NULL, 0);
    root->attr = (struct node_attr){
        .ino = ROOT_INO, .kind = NODE_DIR, .mode = ROOT_MODE, .links = 1, .native = true};
    node_store(tree, root);
    tree->digest = 0;
    tree->next_ino = ROOT_INO + 1;
    tree->node_count = 1;
    tree->feature_level = FEATURE_BASE;
    tree_state_store(tree);
}

struct tree *tree_new(const struct kv *kv)
{
    struct tree *tree = calloc(1, sizeof(*tree));
    struct absent *absent = absent_new();

    if (tree == NULL || absent == NULL) {
        free(tree);
        free(absent);
        return NULL;
    }
    tree->kv = *kv;
    tree->absent = absent;
    place_init(&tree->scratch.at);
    place_init(&tree->scratch.to);
    if (!state_load(tree)) {
        found(tree);
    }
    quotas_load(tree);
    histories_load(tree);
    inherit_load(tree);
    sessions_load(tree);
    locks_load(tree);
    zxid_bases_load(tree);
    removed_drop_all(tree);
    return tree;
}

void tree_free(struct tree *tree)
{
    if (tree == NULL) {
        return;
    }
    patch_drop(tree);
    multi_drop(tree);
    histories_done(tree);
    wire_free(tree->command != NULL ? &tree->command->base : NULL);
    free(tree->absent);
    free(tree->output.parts);
    buffer_done(&tree->output.grants);
    buffer_done(&tree->scratch.value);
    buffer_done(&tree->scratch.large);
    buffer_done(&tree->scratch.data);
    buffer_done(&tree->scratch.list);
    buffer_done(&tree->zk_quota_memory.names);
    buffer_done(&tree->links.names);
    buffer_done(&tree->links.bytes);
    buffer_done(&tree->links.row);
    buffer_done(&tree->zk_quota_memory.charges);
    buffer_done(&tree->scratch.part);
    buffer_done(&tree->scratch.acl);
    buffer_done(&tree->output.gone_acls);
    place_done(&tree->scratch.at);
    place_done(&tree->scratch.to);
    buffer_done(&tree->path_cache.path);
    node_done(&tree->scratch.walker);
    tree_event_done(tree);
    free(tree);
}

void tree_set_removal_hook(struct tree *tree, const struct tree_removal_hook *removal_hook)
{
    tree->removal_hook = *removal_hook;
}

uint64_t tree_applied_index(const struct tree *tree)
{
    return tree->index;
}

uint64_t tree_applied_term(const struct tree *tree)
{
    return tree->term;
}

int64_t tree_applied_time_ns(const struct tree *tree)
{
    return tree->time_ns;
}

uint64_t tree_digest(const struct tree *tree)
{
    return tree->digest;
}

uint32_t tree_feature_level(const struct tree *tree)
{
    return tree->feature_level;
}

uint64_t tree_durable_index(struct tree *tree)
{
    struct row_key key = key_of_state();

    if (!tree->kv.get_durable(tree->kv.context, key.bytes, key.len, &tree->scratch.value)) {
        return 0;
    }
    (void)state_check(&tree->scratch.value);
    return get_be64((const uint8_t *)tree->scratch.value.data + STATE_INDEX);
}

bool tree_has_quotas(const struct tree *tree)
{
    return tree->quota_count != 0;
}

uint64_t tree_node_count(const struct tree *tree)
{
    return tree->node_count;
}

uint64_t tree_data_bytes(const struct tree *tree)
{
    return tree->data_bytes;
}

uint64_t tree_owned_count(const struct tree *tree)
{
    return tree->owned_count;
}

void tree_members_set(struct tree *tree, uint64_t index, const uint8_t *data, size_t len)
{
    struct row_key key = key_of_members();

    buffer_clear(&tree->scratch.value);
    CHECK(buffer_append_be64(&tree->scratch.value, index) == ERR_OK);
    CHECK(buffer_append(&tree->scratch.value, data, len) == ERR_OK);
    row_put(tree, &key, tree->scratch.value.data, tree->scratch.value.len);
}

bool tree_members_get(struct tree *tree, uint64_t *out_index, struct buffer *out)
{
    struct row_key key = key_of_members();

    if (!row_get(tree, &key, out)) {
        return false;
    }
    CHECK_OP(out->len, >=, 8);
    *out_index = get_be64(out->data);
    buffer_consume(out, 8);
    return true;
}

/* ---- reads ---- */

enum err tree_lookup(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, struct node_attr *out,
                     struct node_attr *parent_attr)
{
    struct place *place = &tree->scratch.at;
    enum err err = place_find(tree, at, who, place);

    if (parent_attr != NULL) {
        *parent_attr = (struct node_attr){.ino = UINT64_MAX};
    }
    if (parent_attr != NULL && at->zxid == 0) {
        if (err == ERR_OK) {
            place_load_parent(tree, place);
        }
        if ((err == ERR_OK || err == ERR_NO_NODE) && place->has_parent) {
            *parent_attr = place->parent->attr;
        }
    }
    if (err == ERR_OK) {
        *out = place->node->attr;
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

/* Finds a node whose content may be read. */
static enum err find_readable(struct tree *tree, const struct tree_address *at,
                              const struct tree_identity *who, struct place *place)
{
    enum err err = place_find(tree, at, who, place);

    if (err != ERR_OK || (place->node->attr.kind == NODE_SYMLINK && who->zookeeper_len == 0)) {
        return err; /* a reachable symlink needs no read permission, except for ZooKeeper clients */
    }
    return access_check_node(tree, &place->node->attr, who, ACCESS_READ, ACL_READ);
}

enum err tree_read(struct tree *tree, const struct tree_address *at,
                   const struct tree_identity *who, uint64_t offset, uint64_t bytes_max,
                   struct node_attr *out_attr, struct buffer *out)
{
    struct place *place = &tree->scratch.at;
    const struct node_attr *attr = NULL;
    enum err err = find_readable(tree, at, who, place);

    attr = &place->node->attr;
    /* A directory's data counts as a file inside it, so it needs search permission. */
    if (err == ERR_OK && attr->kind == NODE_DIR && attr->data_bytes != 0 &&
        who->zookeeper_len != 0) {
        err = access_check_search(tree, attr, who);
    }
    if (err != ERR_OK) {
        return err;
    }
    *out_attr = *attr;
    if (offset >= attr->data_bytes) {
        return ERR_OK;
    }
    if (bytes_max > attr->data_bytes - offset) {
        bytes_max = attr->data_bytes - offset;
    }
    return data_read(tree, place->node, offset, bytes_max, out);
}

enum err tree_xattrs(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, tree_xattr_fn *each, void *arg,
                     struct node_attr *out_attr, struct buffer *out_holder)
{
    struct place *place = &tree->scratch.at;
    const uint8_t *holder = NULL;
    size_t holder_len = 0;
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
    holder = node_holder(place->node, &holder_len);
    return buffer_append(out_holder, holder, holder_len);
}

enum err tree_writer(struct tree *tree, const struct tree_address *at,
                     const struct tree_identity *who, struct buffer *out, int64_t *out_time_ns)
{
    const uint8_t *writer = NULL;
    size_t len = 0;
    enum err err = find_readable(tree, at, who, &tree->scratch.at);

    buffer_clear(out);
    *out_time_ns = 0;
    if (err != ERR_OK) {
        return err;
    }
    writer = node_writer(tree->scratch.at.node, &len, out_time_ns);
    return buffer_append(out, writer, len);
}

/* A listing in progress. */
struct children {
    struct tree *tree;
    tree_child_fn *each;
    void *arg;
    uint64_t parent;
    uint64_t cookie; /* cookie of the previous child */
    bool stopped;
};

static bool child_found(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                        size_t value_len)
{
    struct children *children = arg;
    uint64_t cookie = key_cookie(key, key_len);
    bool same = cookie == children->cookie;
    size_t name_len = 0;
    const uint8_t *name = key_name(key, key_len, &name_len);
    struct node_attr attr;

    link_child_attr(children->tree, children->parent, value, value_len, &attr);
    children->cookie = cookie;
    children->stopped = !children->each(children->arg, name, name_len, cookie, same, &attr);
    return !children->stopped;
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
    children.parent = place->node->attr.ino;
    if (cookie < UINT64_MAX) {
        CHECK(at->zxid == 0); /* see tree_past_children */
        struct row_key key = key_of_children(children.parent, cookie + 1);
        row_scan(tree, &key, 9, child_found, &children);
    }
    *out_end = !children.stopped;
    return ERR_OK;
}

/* A listing of names alone. */
struct child_names {
    tree_child_name_fn *each;
    void *arg;
    bool stopped;
};

static bool name_found(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                       size_t value_len)
{
    struct child_names *names = arg;
    struct node_name name;

    (void)value;
    (void)value_len;
    name.bytes = key_name(key, key_len, &name.len);
    names->stopped = !names->each(names->arg, name, key_cookie(key, key_len));
    return !names->stopped;
}

bool tree_child_names(struct tree *tree, uint64_t dir, uint64_t cookie, tree_child_name_fn *each,
                      void *arg)
{
    struct child_names names = {.each = each, .arg = arg};
    struct row_key key = key_of_children(dir, cookie + 1);

    row_scan(tree, &key, 9, name_found, &names);
    return !names.stopped;
}

uint64_t tree_cookie(struct node_name name)
{
    struct row_key key = key_of_child(ROOT_INO, name.bytes, name.len);

    return get_be64(key.bytes + 9);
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
    uint64_t steps = 0;
    size_t len = 0;
    uint8_t *to = NULL;

    buffer_clear(out);
    place_init(place);
    if (!node_load(tree, ino, place->node)) {
        return ERR_STALE;
    }
    /* Walk up to the root, prepending each name. */
    while (place->node->attr.ino != ROOT_INO) {
        const struct node_name *name = &place->node->name;
        CHECK_OP(steps++, <=, tree->node_count);
        if (buffer_reserve(out, name->len + 1u) == NULL) {
            return ERR_MEMORY;
        }
        memmove(out->data + name->len + 1u, out->data, out->len);
        out->data[0] = '/';
        memcpy(out->data + 1, name->bytes, name->len);
        out->len += name->len + 1u;
        CHECK(node_load(tree, place->node->attr.parent, place->node));
    }
    len = out->len != 0 ? out->len : 1;
    to = buffer_reserve(out, 2);
    if (to == NULL) {
        return ERR_MEMORY;
    }
    if (out->len == 0) {
        to[0] = '/';
    }
    out->len = len;
    out->data[len] = '\0';
    return ERR_OK;
}

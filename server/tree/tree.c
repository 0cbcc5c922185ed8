/* SPDX-License-Identifier: Apache-2.0
 *
 * The tree as a whole: its state row, its initialisation, and the reads, which change no row.
 *
 * Invariant: between two entries, the counters in memory equal those in the state row.
 */
#include "server/tree/tree.h"

#include "server/tree/locks/lock.h"
#include "server/tree/nodes/posix_acl.h"
#include "server/tree/rollout/watched.h"

#define ROOT_MODE 0755u

/* The state row holds a format byte and these fields. Older releases wrote shorter rows. Format 1 ends before
 * feature_level, and format 2 ends before owned_count. */
#define STATE_FORMAT    3u
#define STATE_ROW_BYTES 77u

static const size_t state_row_bytes[] = {[1] = 65, [2] = 69, [STATE_FORMAT] = STATE_ROW_BYTES};

static const struct row_field state_fields[] = {
    ROW_FIELD(tree, index, 8),
    ROW_FIELD(tree, term, 8),
    ROW_FIELD(tree, time_ns, 8),
    ROW_FIELD(tree, digest, 8),
    ROW_FIELD(tree, next_ino, 8),
    ROW_FIELD(tree, node_count, 8),
    ROW_FIELD(tree, data_bytes, 8),
    ROW_FIELD(tree, session_count, 8),
    ROW_FIELD(tree, feature_level, 4),
    ROW_FIELD(tree, owned_count, 8),
    {0},
};

/* ---- state ---- */

/* The digest does not cover the state row, because that row contains the digest. */
void tree_state_store(struct tree *tree)
{
    uint8_t row[STATE_ROW_BYTES] = {STATE_FORMAT};

    fields_encode(state_fields, tree, row + 1);
    tree->kv.put(tree->kv.context, STATE_KEY.bytes, STATE_KEY.len, row, sizeof(row));
}

static void state_check(const struct buffer *row)
{
    CHECK(row->len != 0 && row->data[0] <= STATE_FORMAT);
    CHECK_OP(row->len, ==, state_row_bytes[row->data[0]]);
}

/* Reads the state row. If the kv is empty, writes the root and a state row. These initial rows are the same on every
 * replica. */
static void state_load(struct tree *tree)
{
    const struct buffer *row = row_read(tree, STATE_KEY);
    struct node *root = tree->scratch.at.node;

    tree->feature_level = FEATURE_BASE;
    if (row != NULL) {
        state_check(row);
        fields_decode(state_fields, row->data + 1, row->len - 1, tree);
        return;
    }
    node_init(root, NULL, 0);
    root->attr = (struct node_attr){
        .ino = ROOT_INO, .kind = NODE_DIR, .mode = ROOT_MODE, .links = 1, .native = true};
    node_store(tree, root);
    tree->digest = 0;
    tree->next_ino = ROOT_INO + 1;
    tree->node_count = 1;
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
    state_load(tree);
    quotas_load(tree);
    histories_load(tree);
    watched_load(tree);
    tree->has_vacated = row_has_prefix(tree, (struct row_key){.len = 1, .bytes = {VACATED_ROW}});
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
    struct tree_scratch *scratch = &tree->scratch;
    struct buffer *buffers[] = {
        &scratch->value,
        &scratch->large,
        &scratch->data,
        &scratch->part,
        &scratch->acl,
        &scratch->list,
        &scratch->at.slots[0].row,
        &scratch->at.slots[1].row,
        &scratch->to.slots[0].row,
        &scratch->to.slots[1].row,
        &scratch->walker.row,
        &tree->output.grants,
        &tree->output.gone_acls,
        &tree->links.names,
        &tree->links.bytes,
        &tree->links.row,
        &tree->zk_quota_memory.names,
        &tree->zk_quota_memory.charges,
        &tree->path_cache.path,
        &tree->histories.row,
    };

    patch_drop(tree);
    multi_drop(tree);
    past_forget_added(tree);
    omap_free(tree->watched);
    tree_event_done(tree);
    for (size_t i = 0; i < sizeof(buffers) / sizeof(buffers[0]); i++) {
        buffer_done(buffers[i]);
    }
    wire_free(tree->command != NULL ? &tree->command->base : NULL);
    free(tree->absent);
    free(tree->output.parts);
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
    struct buffer *row = &tree->scratch.value;

    if (!tree->kv.get_durable(tree->kv.context, STATE_KEY.bytes, STATE_KEY.len, row)) {
        return 0;
    }
    state_check(row);
    return get_be64(row->data + 1);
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
    row_put_numbered(tree, MEMBERS_KEY, index, name_of(data, len));
}

bool tree_members_get(struct tree *tree, uint64_t *out_index, struct buffer *out)
{
    return row_get_numbered(tree, MEMBERS_KEY, out_index, out);
}

/* ---- reads ---- */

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
    return buffer_append(out_holder, holder.bytes, holder.len);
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
    return buffer_append(out, writer.bytes, writer.len);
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
        if (!path_prepend(out, place->node->name)) {
            return ERR_MEMORY;
        }
        CHECK(node_load(tree, place->node->attr.parent, place->node));
    }
    if (buffer_reserve(out, 2) == NULL) {
        return ERR_MEMORY;
    }
    if (out->len == 0) {
        out->data[out->len++] = '/';
    }
    out->data[out->len] = '\0';
    return ERR_OK;
}

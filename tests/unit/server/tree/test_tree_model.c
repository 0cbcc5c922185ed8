/* SPDX-License-Identifier: Apache-2.0
 *
 * Random operations run on the tree and on a naive model of it, which counts everything again each time. Both must
 * give the same answers and nodes. A second tree gets the same entries and is reopened on the way; it must have the
 * same digests and rows.
 */
#include "tests/lib/tree_steps.h"

#define NODES_MAX   1024u
#define MODEL_BYTES 3000u /* the most bytes of one write */
#define NONE        SIZE_MAX

/* One name of one letter. A file with several names has one node for each name, all with the same data. */
struct model_node {
    bool live;
    size_t parent;
    char name;
    enum node_kind kind;
    uint64_t ino;
    uint8_t *data;
    size_t data_len;
    uint32_t version;
    uint64_t creates;
    uint64_t nodes_max; /* limits of the quota; both are 0 if there is none */
    uint64_t bytes_max;
    bool owned; /* ephemeral; the model has only one session */
    /* whether a mount showed the node as a file or a directory when it wrote the data */
    enum node_face face;
    size_t file; /* if not 0, an id shared by all names of one file */
};

static struct model_node nodes[NODES_MAX]; /* The root is node 0. */
static size_t node_count;                  /* nodes ever made */

/* ---- the model ---- */

static size_t count_children(size_t parent, bool dirs_only)
{
    size_t count = 0;

    for (size_t i = 1; i < node_count; i++) {
        const struct model_node *node = &nodes[i];
        if (node->live && node->parent == parent && (!dirs_only || node->kind == NODE_DIR)) {
            count++;
        }
    }
    return count;
}

static size_t find_child(size_t parent, char name)
{
    for (size_t i = 1; i < node_count; i++) {
        const struct model_node *node = &nodes[i];
        if (node->live && node->parent == parent && node->name == name) {
            return i;
        }
    }
    return NONE;
}

static bool is_same_file(size_t a, size_t b)
{
    return a == b ||
           (a != NONE && b != NONE && nodes[a].file != 0 && nodes[a].file == nodes[b].file);
}

static size_t count_links(size_t node)
{
    size_t count = 0;

    for (size_t i = 0; i < node_count; i++) {
        count += nodes[i].live && is_same_file(i, node);
    }
    return count;
}

static bool holds_children(const struct model_node *node)
{
    return node->kind == NODE_DIR || node->kind == NODE_PLAIN;
}

static bool shows_as_dir(size_t at)
{
    const struct model_node *node = &nodes[at];

    if (node->kind != NODE_PLAIN || node->creates != 0) {
        return node->creates != 0 || node->kind == NODE_DIR;
    }
    return node->face != FACE_BY_CONTENT ? node->face == FACE_AS_DIR : node->data_len == 0;
}

static bool has_quota(const struct model_node *node)
{
    return node->nodes_max != 0 || node->bytes_max != 0;
}

static bool lies_below(size_t node, size_t dir)
{
    while (node != 0) {
        node = nodes[node].parent;
        if (node == dir) {
            return true;
        }
    }
    return false;
}

static bool lies_within(size_t node, size_t dir)
{
    return node == dir || lies_below(node, dir);
}

/* A file with several names below a directory counts once. */
static bool counts_below(size_t node, size_t dir)
{
    for (size_t i = 0; i < node; i++) {
        if (nodes[i].live && is_same_file(i, node) && lies_below(i, dir)) {
            return false;
        }
    }
    return nodes[node].live && lies_below(node, dir);
}

/* True if the additional nodes and bytes fit into every quota that covers `at`. */
static bool fits_quotas(size_t at, int64_t more_nodes, int64_t more_bytes)
{
    for (size_t dir = 0; dir < node_count; dir++) {
        const struct model_node *quota = &nodes[dir];
        int64_t count = more_nodes;
        int64_t bytes = more_bytes;
        if (!quota->live || !has_quota(quota) || !lies_within(at, dir)) {
            continue;
        }
        for (size_t i = 0; i < node_count; i++) {
            bool is_below = counts_below(i, dir);
            count += is_below;
            bytes += is_below || i == dir ? (int64_t)nodes[i].data_len : 0;
        }
        if ((more_nodes > 0 && quota->nodes_max != 0 && count > (int64_t)quota->nodes_max) ||
            (more_bytes > 0 && quota->bytes_max != 0 && bytes > (int64_t)quota->bytes_max)) {
            return false;
        }
    }
    return true;
}

static size_t nearest_quota(size_t at)
{
    while (!has_quota(&nodes[at])) {
        if (at == 0) {
            return NONE;
        }
        at = nodes[at].parent;
    }
    return at;
}

/* True if new nodes in this directory end with the session. */
static bool is_ephemeral(size_t dir)
{
    while (!nodes[dir].owned) {
        if (dir == 0) {
            return false;
        }
        dir = nodes[dir].parent;
    }
    return true;
}

static bool takes_no_children(const struct model_node *dir)
{
    return dir->owned && dir->kind != NODE_DIR;
}

static enum err check_move(size_t node, size_t to)
{
    size_t from = nodes[node].parent;

    if (from == to) {
        return ERR_OK;
    }
    if (takes_no_children(&nodes[to])) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    return !nodes[node].owned && is_ephemeral(from) != is_ephemeral(to) &&
                   (count_children(node, false) != 0 || count_links(node) > 1)
               ? ERR_CROSS_EPHEMERAL
               : ERR_OK;
}

/* The directory of a path's last name, and the node with that name or NONE. */
struct place {
    enum err err;
    size_t parent;
    size_t node;
};

static struct place resolve(const char *path, bool must_exist)
{
    struct place place = {.parent = NONE, .node = 0};

    for (; path[0] != '\0' && path[1] != '\0'; path += 2) {
        if (place.node == NONE || !holds_children(&nodes[place.node])) {
            return (struct place){.err = place.node == NONE ? ERR_NO_NODE : ERR_NOT_DIR};
        }
        place = (struct place){.parent = place.node, .node = find_child(place.node, path[1])};
    }
    place.err = must_exist && place.node == NONE ? ERR_NO_NODE : ERR_OK;
    return place;
}

static void set_data(struct model_node *node, const uint8_t *data, size_t len)
{
    free(node->data);
    node->data = malloc(len + 1);
    assert_non_null(node->data);
    memcpy(node->data, data, len);
    node->data_len = len;
}

/* Gives the node the last name of the path. */
static void put_node(size_t node, size_t parent, const char *path)
{
    nodes[node].parent = parent;
    nodes[node].name = path[strlen(path) - 1];
    nodes[parent].creates++;
}

/* Adds a copy of the node and of its data. */
static void add_node(struct model_node node, size_t parent, const char *path)
{
    assert_true(node_count < NODES_MAX);
    nodes[node_count] = node;
    nodes[node_count].data = NULL;
    set_data(&nodes[node_count], node.data, node.data_len);
    put_node(node_count++, parent, path);
}

static void drop_node(size_t node)
{
    nodes[node].live = false;
    free(nodes[node].data);
    nodes[node].data = NULL;
}

static enum err model_create(const char *path, const Wire__CreateOp *op)
{
    struct place at = resolve(path, /* must_exist */ false);

    if (op->kind == WIRE__KIND__KIND_SYMLINK && op->data.len == 0) {
        return ERR_INVALID;
    }
    if (at.err != ERR_OK || at.node != NONE) {
        return at.err != ERR_OK ? at.err : ERR_EXISTS;
    }
    if (takes_no_children(&nodes[at.parent])) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    if (!fits_quotas(at.parent, 1, (int64_t)op->data.len)) {
        return ERR_QUOTA;
    }
    struct model_node node = {.live = true,
                              .kind = (enum node_kind)op->kind,
                              .data = op->data.data,
                              .data_len = op->data.len,
                              .owned = op->ephemeral && !is_ephemeral(at.parent)};
    add_node(node, at.parent, path);
    return ERR_OK;
}

static enum err model_remove(const char *path, Wire__RemoveWhat what)
{
    struct place at = resolve(path, /* must_exist */ true);

    if (at.err != ERR_OK) {
        return at.err;
    }
    if (what == WIRE__REMOVE_WHAT__REMOVE_NOT_DIR && shows_as_dir(at.node)) {
        return ERR_IS_DIR;
    }
    if (what == WIRE__REMOVE_WHAT__REMOVE_DIR && !shows_as_dir(at.node)) {
        return ERR_NOT_DIR;
    }
    if (count_children(at.node, false) != 0 ||
        (what == WIRE__REMOVE_WHAT__REMOVE_DIR && nodes[at.node].data_len != 0)) {
        return ERR_NOT_EMPTY;
    }
    drop_node(at.node);
    return ERR_OK;
}

static enum err model_remove_subtree(const char *path)
{
    struct place at = resolve(path, /* must_exist */ true);

    for (size_t i = 1; i < node_count && at.err == ERR_OK; i++) {
        if (nodes[i].live && lies_within(i, at.node)) {
            drop_node(i);
        }
    }
    return at.err;
}

static enum err check_replace(size_t node, size_t old)
{
    if (shows_as_dir(old) != shows_as_dir(node)) {
        return shows_as_dir(old) ? ERR_IS_DIR : ERR_NOT_DIR;
    }
    if (shows_as_dir(old) && (count_children(old, false) != 0 || nodes[old].data_len != 0)) {
        return ERR_NOT_EMPTY;
    }
    return ERR_OK;
}

static enum err model_rename(const char *from_path, const char *to_path, int flags)
{
    bool swaps = flags == FIXTURE_EXCHANGE;
    struct place from = resolve(from_path, /* must_exist */ true);
    struct place to = resolve(to_path, /* must_exist */ swaps);

    if (from.err != ERR_OK || to.err != ERR_OK) {
        return from.err != ERR_OK ? from.err : to.err;
    }
    if (flags == FIXTURE_NO_REPLACE && to.node != NONE) {
        return ERR_EXISTS;
    }
    if (is_same_file(from.node, to.node)) {
        return ERR_OK;
    }
    if (lies_within(to.parent, from.node) || (swaps && lies_within(from.parent, to.node))) {
        return ERR_LOOP;
    }
    enum err err = check_move(from.node, to.parent);
    if (err == ERR_OK && swaps) {
        err = check_move(to.node, from.parent);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (nearest_quota(from.parent) != nearest_quota(to.parent)) {
        return ERR_CROSS_QUOTA;
    }

    if (swaps) {
        put_node(to.node, from.parent, from_path);
    } else if (to.node != NONE) {
        err = check_replace(from.node, to.node);
        if (err != ERR_OK) {
            return err;
        }
        drop_node(to.node);
    }
    put_node(from.node, to.parent, to_path);
    return ERR_OK;
}

static enum err check_link(size_t node, size_t to)
{
    const struct model_node *from = &nodes[node];
    bool goes_with_dir = !from->owned && is_ephemeral(from->parent);
    bool to_ephemeral = is_ephemeral(to);

    if (shows_as_dir(node)) {
        return ERR_PERM;
    }
    if (takes_no_children(&nodes[to])) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    if (to_ephemeral ? !from->owned && !goes_with_dir : goes_with_dir) {
        return ERR_CROSS_EPHEMERAL;
    }
    return nearest_quota(from->parent) == nearest_quota(to) ? ERR_OK : ERR_CROSS_QUOTA;
}

static enum err model_link(const char *from_path, const char *to_path)
{
    struct place from = resolve(from_path, /* must_exist */ true);
    struct place to = resolve(to_path, /* must_exist */ false);

    if (from.err != ERR_OK || to.err != ERR_OK) {
        return from.err != ERR_OK ? from.err : to.err;
    }
    enum err err = to.node != NONE ? ERR_EXISTS : check_link(from.node, to.parent);
    if (err != ERR_OK) {
        return err;
    }
    if (to.parent == from.node) {
        /* The link would turn the plain node into a file, but the new name needs that node as its directory. */
        return ERR_NOT_DIR;
    }
    struct model_node *node = &nodes[from.node];
    node->kind = node->kind == NODE_PLAIN ? NODE_FILE : node->kind;
    node->file = node->file != 0 ? node->file : from.node;
    add_node(*node, to.parent, to_path);
    return ERR_OK;
}

/* Applies one patch: truncate, one range, append. */
static enum err model_write(const char *path, const Wire__WriteOp *op)
{
    uint8_t bytes[8 * MODEL_BYTES] = {0};
    struct place at = resolve(path, /* must_exist */ true);

    if (at.err != ERR_OK) {
        return at.err;
    }
    struct model_node *node = &nodes[at.node];
    if (node->kind == NODE_SYMLINK) {
        return ERR_INVALID;
    }
    if (op->if_version && op->version != node->version) {
        return ERR_BAD_VERSION;
    }

    size_t len = op->truncate ? op->truncate_bytes : node->data_len;
    assert_true(len + 3 * MODEL_BYTES <= sizeof(bytes));
    memcpy(bytes, node->data, len < node->data_len ? len : node->data_len);
    if (op->n_ranges != 0 && op->ranges[0]->data.len != 0) {
        size_t end = op->ranges[0]->offset + op->ranges[0]->data.len;
        memcpy(bytes + op->ranges[0]->offset, op->ranges[0]->data.data, op->ranges[0]->data.len);
        len = end > len ? end : len;
    }
    memcpy(bytes + len, op->append.data, op->append.len);
    len += op->append.len;
    if (!fits_quotas(at.node, 0, (int64_t)len - (int64_t)node->data_len)) {
        return ERR_QUOTA;
    }

    bool was_dir = shows_as_dir(at.node);
    for (size_t i = 0; i < node_count; i++) {
        if (nodes[i].live && is_same_file(i, at.node)) {
            set_data(&nodes[i], bytes, len);
            nodes[i].version++;
        }
    }
    if (op->keeps_face && shows_as_dir(at.node) != was_dir) {
        node->face = was_dir ? FACE_AS_DIR : FACE_AS_FILE;
    }
    return ERR_OK;
}

/* True if a file has one name below the directory and another name elsewhere. */
static bool has_file_linked_outside(size_t dir)
{
    for (size_t i = 0; i < node_count; i++) {
        for (size_t j = 0; j < node_count; j++) {
            if (nodes[i].live && nodes[j].live && is_same_file(i, j) && lies_below(i, dir) &&
                !lies_below(j, dir)) {
                return true;
            }
        }
    }
    return false;
}

static enum err model_quota(const char *path, const Wire__QuotaOp *op)
{
    struct place at = resolve(path, /* must_exist */ true);

    if (at.err != ERR_OK) {
        return at.err;
    }
    struct model_node *node = &nodes[at.node];
    if (!holds_children(node)) {
        return ERR_NOT_DIR;
    }
    if (!has_quota(node) && (op->nodes_max != 0 || op->bytes_max != 0) &&
        has_file_linked_outside(at.node)) {
        return ERR_CROSS_QUOTA;
    }
    node->nodes_max = op->set_nodes ? op->nodes_max : node->nodes_max;
    node->bytes_max = op->set_bytes ? op->bytes_max : node->bytes_max;
    return ERR_OK;
}

/* ---- random operations; each returns the model's answer ---- */

/* There are few names, so that they collide. */
#define random_path() random_tree_path("abc", 4)

/* Returns random data: mostly short, sometimes too long for a node's row. */
static ProtobufCBinaryData random_data(void)
{
    size_t len = one_in(4) ? random_below(MODEL_BYTES) : random_below(20);

    return wire_text(repeated((char)('a' + random_below(26)), len));
}

static enum err step_create(const char *path)
{
    static const enum node_kind kinds[] = {NODE_PLAIN, NODE_PLAIN, NODE_FILE,
                                           NODE_DIR,   NODE_DIR,   NODE_SYMLINK};
    Wire__CreateOp *op = CREATE_OP(.kind = (Wire__Kind)one_of(kinds), .mode = 0755);

    op->data = one_in(2) ? wire_text("") : random_data();
    op->ephemeral = one_in(6);
    (void)fixture_create_with(tested, path, op);
    return model_create(path, op);
}

static enum err step_write(const char *path)
{
    Wire__Range *range = RANGE(random_below(MODEL_BYTES), wire_text(""));
    Wire__WriteOp *op = WRITE_OP(.ranges = &range, .n_ranges = random_below(2));

    range->data = random_data();
    op->truncate = one_in(2);
    op->truncate_bytes = one_in(3) ? random_below(MODEL_BYTES) : 0;
    op->if_version = one_in(8);
    op->version = (uint32_t)random_below(3);
    op->append = one_in(2) && op->truncate ? random_data() : wire_text("");
    op->keeps_face = one_in(2);
    (void)fixture_write_with(tested, path, op);
    return model_write(path, op);
}

static enum err step_remove(const char *path)
{
    Wire__RemoveWhat what = (Wire__RemoveWhat)random_below(3);
    bool recursive = one_in(8);

    (void)apply(recursive ? REQUEST_REMOVE(AT(path), .recursive = true)
                          : REQUEST_REMOVE(AT(path), .what = what));
    return recursive ? model_remove_subtree(path) : model_remove(path, what);
}

static enum err step_rename(const char *path)
{
    static const int flags[] = {FIXTURE_RENAME, FIXTURE_RENAME, FIXTURE_NO_REPLACE,
                                FIXTURE_EXCHANGE};
    int flag = one_of(flags);
    const char *to = random_path();

    (void)fixture_rename(tested, path, to, flag);
    return model_rename(path, to, flag);
}

static enum err step_link(const char *path)
{
    const char *to = random_path();

    (void)link_node(path, to);
    return model_link(path, to);
}

/* Sets a random quota, mostly generous enough for operations to succeed. */
static enum err step_quota(const char *path)
{
    const char *dir = one_in(6) ? "/" : path;
    Wire__QuotaOp *op = QUOTA_OP(.set_nodes = one_in(2));

    op->set_bytes = !op->set_nodes || one_in(2);
    op->nodes_max = op->set_nodes && !one_in(3) ? random_below(30) : 0;
    op->bytes_max = op->set_bytes && !one_in(3) ? random_below(6 * MODEL_BYTES) : 0;
    op->at = AT(dir);
    (void)apply(REQUEST_OP(QUOTA, quota, op));
    return model_quota(dir, op);
}

/* ---- the comparison ---- */

static void expect_same_node(size_t i)
{
    struct model_node *node = &nodes[i];
    const char *path = i == 0 ? "/" : "";

    for (size_t at = i; at != 0; at = nodes[at].parent) {
        path = formatted("/%c%s", nodes[at].name, path);
    }
    expect_data_at(path, 0, node->data, node->data_len);
    const struct node_attr *attr = &last_read.attr;
    expect_fields(*attr, .kind == node->kind, .version == node->version, .creates == node->creates,
                  .data_bytes == node->data_len, .children == count_children(i, false),
                  .subdirs == count_children(i, true), .links == count_links(i));
    assert_int_equal(attr->owner, node->owned ? tested->session : 0);
    assert_int_equal(attr->within != 0, i != 0 && !node->owned && is_ephemeral(node->parent));
    assert_true(node->ino == 0 || node->ino == attr->ino);
    node->ino = attr->ino;
}

/* Compares each live node of the model with the tree. Their counts of children are compared too, so the tree can have
 * no other nodes. */
static void expect_same_nodes(void)
{
    for (size_t i = 0; i < node_count; i++) {
        if (nodes[i].live) {
            expect_same_node(i);
        }
    }
    recount();
}

/* Applies the last entry to the other tree too. */
static void replay(void)
{
    (void)fixture_apply_bytes(other_tree, tested->packed.data, tested->packed.len);
    assert_int_equal(tree_digest(other_tree->tree), tree_digest(TREE));
    if (one_in(20)) {
        fixture_reopen(other_tree);
        assert_int_equal(tree_digest(other_tree->tree), tree_digest(TREE));
    }
}

static void expect_same_rows(void)
{
    assert_int_equal(omap_count(tested->rows), omap_count(other_tree->rows));
    for (const struct omap_entry *row = omap_seek(tested->rows, "", 0); row != NULL;
         row = omap_next(tested->rows, row)) {
        const struct omap_entry *other = omap_get(other_tree->rows, row->key, row->key_len);
        assert_non_null(other);
        assert_int_equal(other->value_len, row->value_len);
        assert_true(row->value_len == 0 || memcmp(other->value, row->value, row->value_len) == 0);
    }
}

TREE_FIXTURE(NULL);

TEST_AT_LEVEL(the_tree_agrees_with_a_naive_model_and_with_a_replay, FEATURE_SUBTREES)
{
    static enum err (*const steps[])(const char *path) = {
        step_create, step_create, step_create, step_write, step_write, step_remove,
        step_rename, step_rename, step_quota,  step_link,  step_link};

    for (unsigned seed = 1; seed <= 12; seed++) {
        random_state = seed;
        start_tree(FEATURE_SUBTREES);
        start_tree(FEATURE_SUBTREES);
        nodes[0] = (struct model_node){.live = true, .kind = NODE_DIR};
        node_count = 1;
        print_message("seed %u\n", seed);

        for (unsigned step = 1; step <= 600; step++) {
            const char *path = random_path();
            enum err expected = one_of(steps)(path);
            if (RESULT.err != expected) {
                fail_msg("step %u: the tree says %s, the model %s", step, err_name(RESULT.err),
                         err_name(expected));
            }
            replay();
            if (step % 50 == 0) {
                expect_same_nodes();
            }
        }
        expect_same_rows();
        for (size_t i = 0; i < node_count; i++) {
            drop_node(i);
        }
    }
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * The naive model of the tree. It recomputes quotas and all other counts each time.
 */
#include "tests/lib/tree_model.h"

#include "common/limits.h"
#include "tests/lib/test.h"

#define NONE SIZE_MAX

size_t model_children(const struct model *model, size_t parent, bool dirs_only)
{
    size_t count = 0;

    for (size_t i = 1; i < model->count; i++) {
        const struct model_node *node = &model->nodes[i];
        if (node->live && node->parent == parent && (!dirs_only || node->kind == NODE_DIR)) {
            count++;
        }
    }
    return count;
}

static size_t model_child(const struct model *model, size_t parent, char name)
{
    for (size_t i = 1; i < model->count; i++) {
        const struct model_node *node = &model->nodes[i];
        if (node->live && node->parent == parent && node->name == name) {
            return i;
        }
    }
    return NONE;
}

static bool is_same_file(const struct model *model, size_t a, size_t b)
{
    return a == b || (a != NONE && b != NONE && model->nodes[a].file != 0 &&
                      model->nodes[a].file == model->nodes[b].file);
}

size_t model_links(const struct model *model, size_t node)
{
    size_t count = 0;

    for (size_t i = 0; i < model->count; i++) {
        count += model->nodes[i].live && is_same_file(model, i, node);
    }
    return count;
}

static bool holds_children(const struct model_node *node)
{
    return node->kind == NODE_DIR || node->kind == NODE_PLAIN;
}

static bool shows_as_dir(const struct model *model, size_t at)
{
    const struct model_node *node = &model->nodes[at];

    if (node->kind != NODE_PLAIN || node->creates != 0) {
        return node->creates != 0 || node->kind == NODE_DIR;
    }
    return node->kept != FACE_BY_CONTENT ? node->kept == FACE_AS_DIR : node->data_len == 0;
}

/* ---- quotas of the model: everything is counted anew each time ---- */

static bool has_quota(const struct model_node *node)
{
    return node->nodes_max != 0 || node->bytes_max != 0;
}

static bool lies_below(const struct model *model, size_t node, size_t dir)
{
    while (node != 0) {
        node = model->nodes[node].parent;
        if (node == dir) {
            return true;
        }
    }
    return false;
}

/* A file with several names below a directory counts once. */
static bool counts_below(const struct model *model, size_t node, size_t dir)
{
    for (size_t i = 0; i < node; i++) {
        if (model->nodes[i].live && is_same_file(model, i, node) && lies_below(model, i, dir)) {
            return false;
        }
    }
    return model->nodes[node].live && lies_below(model, node, dir);
}

/* Checks that the additional nodes and bytes fit into every quota that covers `at`. */
static enum err model_check_quota(const struct model *model, size_t at, int64_t more_nodes,
                                  int64_t more_bytes)
{
    for (size_t dir = 0; dir < model->count; dir++) {
        const struct model_node *quota = &model->nodes[dir];
        int64_t nodes = more_nodes;
        int64_t bytes = more_bytes;
        if (!quota->live || !has_quota(quota) || (dir != at && !lies_below(model, at, dir))) {
            continue;
        }
        for (size_t i = 0; i < model->count; i++) {
            bool is_below = counts_below(model, i, dir);
            nodes += is_below;
            bytes += is_below || i == dir ? (int64_t)model->nodes[i].data_len : 0;
        }
        if ((more_nodes > 0 && quota->nodes_max != 0 && nodes > (int64_t)quota->nodes_max) ||
            (more_bytes > 0 && quota->bytes_max != 0 && bytes > (int64_t)quota->bytes_max)) {
            return ERR_QUOTA;
        }
    }
    return ERR_OK;
}

static size_t nearest_quota(const struct model *model, size_t at)
{
    while (!has_quota(&model->nodes[at])) {
        if (at == 0) {
            return NONE;
        }
        at = model->nodes[at].parent;
    }
    return at;
}

/* ---- ephemeral nodes ---- */

bool model_is_kept(const struct model *model, size_t dir)
{
    while (!model->nodes[dir].owned) {
        if (dir == 0) {
            return false;
        }
        dir = model->nodes[dir].parent;
    }
    return true;
}

static bool takes_no_children(const struct model_node *dir)
{
    return dir->owned && dir->kind != NODE_DIR;
}

static enum err model_check_move(const struct model *model, size_t node, size_t to)
{
    size_t from = model->nodes[node].parent;

    if (from == to) {
        return ERR_OK;
    }
    if (takes_no_children(&model->nodes[to])) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    return !model->nodes[node].owned && model_is_kept(model, from) != model_is_kept(model, to) &&
                   (model_children(model, node, false) != 0 || model_links(model, node) > 1)
               ? ERR_CROSS_EPHEMERAL
               : ERR_OK;
}

/* Resolves a path such as "/a/b". *out_parent is the directory of the last name; *out_node is NONE if that name is
 * missing. */
static enum err model_find(const struct model *model, const char *path, size_t *out_parent,
                           size_t *out_node)
{
    size_t at = 0;

    for (size_t i = 1; path[i - 1] != '\0'; i += 2) {
        if (at == NONE) {
            return ERR_NO_NODE;
        }
        if (!holds_children(&model->nodes[at])) {
            return ERR_NOT_DIR;
        }
        *out_parent = at;
        at = model_child(model, at, path[i]);
    }
    *out_node = at;
    return ERR_OK;
}

static enum err model_find_node(const struct model *model, const char *path, size_t *out_parent,
                                size_t *out_node)
{
    enum err err = model_find(model, path, out_parent, out_node);

    return err == ERR_OK && *out_node == NONE ? ERR_NO_NODE : err;
}

static char last_name(const char *path)
{
    return path[strlen(path) - 1];
}

void model_set_data(struct model_node *node, const uint8_t *data, size_t len)
{
    free(node->data);
    node->data = malloc(len + 1);
    assert_non_null(node->data);
    memcpy(node->data, data, len);
    node->data_len = len;
}

enum err model_create(struct model *model, const char *path, enum node_kind kind, bool ephemeral,
                      const ProtobufCBinaryData *bytes)
{
    const uint8_t *data = bytes->data;
    size_t len = bytes->len;
    size_t parent = NONE;
    size_t node = NONE;
    enum err err = ERR_OK;

    if (kind == NODE_SYMLINK && len == 0) {
        return ERR_INVALID;
    }
    err = model_find(model, path, &parent, &node);
    if (err != ERR_OK) {
        return err;
    }
    if (node != NONE) {
        return ERR_EXISTS;
    }
    if (takes_no_children(&model->nodes[parent])) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    err = model_check_quota(model, parent, 1, (int64_t)len);
    if (err != ERR_OK) {
        return err;
    }
    assert_true(model->count < NODES_MAX);
    model->nodes[model->count] =
        (struct model_node){.live = true,
                            .parent = parent,
                            .name = last_name(path),
                            .kind = kind,
                            .owned = ephemeral && !model_is_kept(model, parent)};
    model_set_data(&model->nodes[model->count], data, len);
    model->nodes[parent].creates++;
    model->count++;
    return ERR_OK;
}

static void model_drop(struct model *model, size_t at)
{
    model->nodes[at].live = false;
    free(model->nodes[at].data);
    model->nodes[at].data = NULL;
}

enum err model_remove(struct model *model, const char *path, Wire__RemoveWhat what)
{
    size_t parent = NONE;
    size_t node = NONE;
    enum err err = model_find_node(model, path, &parent, &node);

    if (err != ERR_OK) {
        return err;
    }
    if (what == WIRE__REMOVE_WHAT__REMOVE_NOT_DIR && shows_as_dir(model, node)) {
        return ERR_IS_DIR;
    }
    if (what == WIRE__REMOVE_WHAT__REMOVE_DIR && !shows_as_dir(model, node)) {
        return ERR_NOT_DIR;
    }
    if (model_children(model, node, false) != 0 ||
        (what == WIRE__REMOVE_WHAT__REMOVE_DIR && model->nodes[node].data_len != 0)) {
        return ERR_NOT_EMPTY;
    }
    model_drop(model, node);
    return ERR_OK;
}

enum err model_remove_subtree(struct model *model, const char *path)
{
    size_t parent = NONE;
    size_t node = NONE;
    enum err err = model_find_node(model, path, &parent, &node);

    if (err != ERR_OK) {
        return err;
    }
    for (size_t i = 1; i < model->count; i++) {
        if (model->nodes[i].live && (i == node || lies_below(model, i, node))) {
            model_drop(model, i);
        }
    }
    return ERR_OK;
}

static bool model_is_above(const struct model *model, size_t node, size_t below)
{
    for (size_t at = below; at != 0; at = model->nodes[at].parent) {
        if (at == node) {
            return true;
        }
    }
    return false;
}

static enum err model_check_replace(const struct model *model, size_t node, size_t old)
{
    if (shows_as_dir(model, old) != shows_as_dir(model, node)) {
        return shows_as_dir(model, old) ? ERR_IS_DIR : ERR_NOT_DIR;
    }
    if (shows_as_dir(model, old) &&
        (model_children(model, old, false) != 0 || model->nodes[old].data_len != 0)) {
        return ERR_NOT_EMPTY;
    }
    return ERR_OK;
}

static void model_put(struct model *model, size_t node, size_t parent, char name)
{
    model->nodes[node].parent = parent;
    model->nodes[node].name = name;
    model->nodes[parent].creates++;
}

enum err model_rename(struct model *model, const char *from, const char *to, int flags)
{
    bool exchange = flags == FIXTURE_EXCHANGE;
    size_t from_parent = NONE;
    size_t to_parent = NONE;
    size_t node = NONE;
    size_t other = NONE;
    enum err err = model_find_node(model, from, &from_parent, &node);

    if (err == ERR_OK) {
        err = model_find(model, to, &to_parent, &other);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (exchange && other == NONE) {
        return ERR_NO_NODE;
    }
    if (flags == FIXTURE_NO_REPLACE && other != NONE) {
        return ERR_EXISTS;
    }
    if (is_same_file(model, node, other)) {
        return ERR_OK;
    }
    if (model_is_above(model, node, to_parent) ||
        (exchange && model_is_above(model, other, from_parent))) {
        return ERR_LOOP;
    }
    err = model_check_move(model, node, to_parent);
    if (err == ERR_OK && exchange) {
        err = model_check_move(model, other, from_parent);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (nearest_quota(model, from_parent) != nearest_quota(model, to_parent)) {
        return ERR_CROSS_QUOTA;
    }
    if (exchange) {
        model_put(model, other, from_parent, last_name(from));
    } else if (other != NONE) {
        err = model_check_replace(model, node, other);
        if (err != ERR_OK) {
            return err;
        }
        model_drop(model, other);
    }
    model_put(model, node, to_parent, last_name(to));
    return ERR_OK;
}

static enum err model_check_link(const struct model *model, size_t node, size_t to)
{
    const struct model_node *from = &model->nodes[node];
    bool goes_with_dir = !from->owned && model_is_kept(model, from->parent);
    bool to_kept = model_is_kept(model, to);

    if (shows_as_dir(model, node)) {
        return ERR_PERM;
    }
    if (takes_no_children(&model->nodes[to])) {
        return ERR_EPHEMERAL_CHILDREN;
    }
    if (to_kept ? !from->owned && !goes_with_dir : goes_with_dir) {
        return ERR_CROSS_EPHEMERAL;
    }
    return nearest_quota(model, from->parent) == nearest_quota(model, to) ? ERR_OK
                                                                          : ERR_CROSS_QUOTA;
}

enum err model_link(struct model *model, const char *path, const char *to)
{
    size_t parent = NONE;
    size_t to_parent = NONE;
    size_t node = NONE;
    size_t other = NONE;
    enum err err = model_find_node(model, path, &parent, &node);

    err = err == ERR_OK ? model_find(model, to, &to_parent, &other) : err;
    if (err == ERR_OK && other != NONE) {
        err = ERR_EXISTS;
    }
    err = err == ERR_OK ? model_check_link(model, node, to_parent) : err;
    if (err != ERR_OK) {
        return err;
    }
    assert_true(model->count < NODES_MAX);
    model->nodes[node].kind =
        model->nodes[node].kind == NODE_PLAIN ? NODE_FILE : model->nodes[node].kind;
    model->nodes[node].file = model->nodes[node].file != 0 ? model->nodes[node].file : node;
    model->nodes[model->count] = model->nodes[node];
    model->nodes[model->count].data = NULL;
    model_set_data(&model->nodes[model->count], model->nodes[node].data,
                   model->nodes[node].data_len);
    model_put(model, model->count, to_parent, last_name(to));
    model->count++;
    return ERR_OK;
}

/* Applies one patch: truncate, one range, append. */
enum err model_write(struct model *model, const char *path, const Wire__WriteOp *op)
{
    static uint8_t bytes[8 * MODEL_BYTES];
    size_t parent = NONE;
    size_t at = NONE;
    size_t len = 0;
    bool was_dir = false;
    enum err err = model_find_node(model, path, &parent, &at);

    if (err != ERR_OK) {
        return err;
    }
    if (model->nodes[at].kind == NODE_SYMLINK) {
        return ERR_INVALID;
    }
    if (op->if_version && op->version != model->nodes[at].version) {
        return ERR_BAD_VERSION;
    }
    memset(bytes, 0, sizeof(bytes));
    len = model->nodes[at].data_len;
    if (len + 3 * MODEL_BYTES > sizeof(bytes)) {
        len = 0; /* unreachable: the steps truncate often enough */
        fail();
    }
    memcpy(bytes, model->nodes[at].data, len);
    if (op->truncate) {
        if (op->truncate_bytes < len) {
            memset(bytes + op->truncate_bytes, 0, len - op->truncate_bytes);
        }
        len = op->truncate_bytes;
    }
    if (op->n_ranges != 0 && op->ranges[0]->data.len != 0) {
        size_t end = op->ranges[0]->offset + op->ranges[0]->data.len;
        memcpy(bytes + op->ranges[0]->offset, op->ranges[0]->data.data, op->ranges[0]->data.len);
        len = end > len ? end : len;
    }
    if (op->append.len != 0) {
        memcpy(bytes + len, op->append.data, op->append.len);
    }
    len += op->append.len;
    err = model_check_quota(model, at, 0, (int64_t)len - (int64_t)model->nodes[at].data_len);
    if (err != ERR_OK) {
        return err;
    }
    was_dir = shows_as_dir(model, at);
    for (size_t i = 0; i < model->count; i++) {
        if (model->nodes[i].live && is_same_file(model, i, at)) {
            model_set_data(&model->nodes[i], bytes, len);
            model->nodes[i].version++;
        }
    }
    if (op->keeps_face && shows_as_dir(model, at) != was_dir) {
        model->nodes[at].kept = was_dir ? FACE_AS_DIR : FACE_AS_FILE;
    }
    return ERR_OK;
}

/* True if a file has one name below the directory and another name elsewhere. */
static bool is_left_by_a_file(const struct model *model, size_t dir)
{
    for (size_t i = 0; i < model->count; i++) {
        for (size_t j = 0; j < model->count; j++) {
            if (model->nodes[i].live && model->nodes[j].live && is_same_file(model, i, j) &&
                lies_below(model, i, dir) && !lies_below(model, j, dir)) {
                return true;
            }
        }
    }
    return false;
}

enum err model_quota(struct model *model, const char *path, const Wire__QuotaOp *op)
{
    size_t parent = NONE;
    size_t at = 0;
    enum err err = path[1] != '\0' ? model_find_node(model, path, &parent, &at) : ERR_OK;

    if (err != ERR_OK) {
        return err;
    }
    if (!holds_children(&model->nodes[at])) {
        return ERR_NOT_DIR;
    }
    if (!has_quota(&model->nodes[at]) && (op->nodes_max != 0 || op->bytes_max != 0) &&
        is_left_by_a_file(model, at)) {
        return ERR_CROSS_QUOTA;
    }
    if (op->set_nodes) {
        model->nodes[at].nodes_max = op->nodes_max;
    }
    if (op->set_bytes) {
        model->nodes[at].bytes_max = op->bytes_max;
    }
    return ERR_OK;
}

void model_path(const struct model *model, size_t at, char *path)
{
    char reversed[64];
    size_t len = 0;

    for (; at != 0; at = model->nodes[at].parent) {
        assert_true(len + 2 < sizeof(reversed));
        reversed[len++] = model->nodes[at].name;
        reversed[len++] = '/';
    }
    for (size_t i = 0; i < len; i++) {
        path[i] = reversed[len - 1 - i];
    }
    path[len] = '\0';
}

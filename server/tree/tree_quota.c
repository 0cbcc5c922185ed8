/* SPDX-License-Identifier: Apache-2.0
 *
 * Directory quotas: limits on the nodes and bytes in a subtree.
 *
 * The set of directories with a quota is kept in memory, so a tree without quotas pays nothing. With quotas, each
 * change walks up to the root and is charged to every quota on the way.
 *
 * Invariants:
 *   1. tree->quotas are the inos of the 'Q' rows.
 *   2. The counts in a row describe the directory's current subtree, including the subtrees of nested quotas.
 *   3. No rename moves a node under a different set of quotas.
 *   4. All names of a file are below the same quotas, which count the file once.
 */
#include <stdlib.h>
#include <string.h>

#include "common/check.h"
#include "server/tree/tree_operation.h"

#define QUOTA_FORMAT 1u

enum quota_offset {
    QUOTA_VERSION_OF_FORMAT = 0,
    QUOTA_NODES_MAX = 1,
    QUOTA_BYTES_MAX = 9,
    QUOTA_NODES = 17,
    QUOTA_BYTES = 25,
    QUOTA_ROW_BYTES = 33,
};

/* ---- rows, and the inos in memory ---- */

/* The index of the ino in tree->quotas, or the index at which it would be inserted. */
static size_t position(const struct tree *tree, uint64_t ino)
{
    size_t low = 0;
    size_t high = tree->quota_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (tree->quotas[middle] < ino) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static bool has_quota(const struct tree *tree, uint64_t ino)
{
    size_t at = position(tree, ino);

    return at < tree->quota_count && tree->quotas[at] == ino;
}

static bool load_one(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                     size_t value_len)
{
    struct tree *tree = arg;

    (void)value;
    (void)value_len;
    CHECK_OP(key_len, ==, 9);
    CHECK_OP(tree->quota_count, <, QUOTAS_MAX);
    tree->quotas[tree->quota_count++] = get_be64(key + 1);
    return true;
}

void quotas_load(struct tree *tree)
{
    struct row_key key = key_of_quota(0);

    tree->quota_count = 0;
    row_scan(tree, &key, 1, load_one, tree);
}

static void row_load(struct tree *tree, uint64_t ino, struct tree_quota *out)
{
    struct row_key key = key_of_quota(ino);
    const uint8_t *row = NULL;

    CHECK(row_get(tree, &key, &tree->scratch.value));
    row = tree->scratch.value.data;
    CHECK_OP(tree->scratch.value.len, ==, QUOTA_ROW_BYTES);
    CHECK_OP(row[QUOTA_VERSION_OF_FORMAT], ==, QUOTA_FORMAT);
    *out = (struct tree_quota){
        .ino = ino,
        .nodes_max = get_be64(row + QUOTA_NODES_MAX),
        .bytes_max = get_be64(row + QUOTA_BYTES_MAX),
        .nodes = get_be64(row + QUOTA_NODES),
        .bytes = get_be64(row + QUOTA_BYTES),
    };
}

static void row_store(struct tree *tree, const struct tree_quota *quota)
{
    struct row_key key = key_of_quota(quota->ino);
    uint8_t row[QUOTA_ROW_BYTES];

    row[QUOTA_VERSION_OF_FORMAT] = QUOTA_FORMAT;
    put_be64(row + QUOTA_NODES_MAX, quota->nodes_max);
    put_be64(row + QUOTA_BYTES_MAX, quota->bytes_max);
    put_be64(row + QUOTA_NODES, quota->nodes);
    put_be64(row + QUOTA_BYTES, quota->bytes);
    row_put(tree, &key, row, sizeof(row));
}

static void note(struct tree *tree, uint64_t ino)
{
    size_t at = position(tree, ino);

    CHECK_OP(tree->quota_count, <, QUOTAS_MAX);
    memmove(&tree->quotas[at + 1], &tree->quotas[at],
            (tree->quota_count - at) * sizeof(tree->quotas[0]));
    tree->quotas[at] = ino;
    tree->quota_count++;
}

void quota_remove(struct tree *tree, uint64_t ino)
{
    struct row_key key = key_of_quota(ino);
    size_t at = position(tree, ino);

    if (!has_quota(tree, ino)) {
        return;
    }
    row_remove(tree, &key);
    tree->quota_count--;
    memmove(&tree->quotas[at], &tree->quotas[at + 1],
            (tree->quota_count - at) * sizeof(tree->quotas[0]));
}

/* ---- the way up ---- */

/* Moves *ino to the nearest directory with a quota at or above it. False: there is none. */
static bool climb(struct tree *tree, uint64_t *ino)
{
    if (tree->quota_count == 0) {
        return false;
    }
    for (uint64_t steps = 0; !has_quota(tree, *ino); steps++) {
        CHECK_OP(steps, <=, tree->node_count);
        if (*ino == ROOT_INO || !node_parent(tree, *ino, ino)) {
            return false;
        }
    }
    return true;
}

/* Like climb, but starts at the parent of *ino. */
static bool climb_on(struct tree *tree, uint64_t *ino)
{
    return *ino != ROOT_INO && node_parent(tree, *ino, ino) && climb(tree, ino);
}

static bool is_over(uint64_t max, uint64_t used, int64_t more)
{
    return max != 0 && more > 0 && (used >= max || (uint64_t)more > max - used);
}

enum err quota_check(struct tree *tree, uint64_t ino, int64_t nodes, int64_t bytes)
{
    if (nodes <= 0 && bytes <= 0) {
        return ERR_OK;
    }
    for (bool is_any = climb(tree, &ino); is_any; is_any = climb_on(tree, &ino)) {
        struct tree_quota quota;
        row_load(tree, ino, &quota);
        if (is_over(quota.nodes_max, quota.nodes, nodes) ||
            is_over(quota.bytes_max, quota.bytes, bytes)) {
            return ERR_QUOTA;
        }
    }
    return ERR_OK;
}

static void add(struct tree *tree, uint64_t ino, int64_t nodes, int64_t bytes)
{
    struct tree_quota quota;

    row_load(tree, ino, &quota);
    CHECK(nodes >= 0 || quota.nodes >= (uint64_t)-nodes);
    CHECK(bytes >= 0 || quota.bytes >= (uint64_t)-bytes);
    quota.nodes += (uint64_t)nodes;
    quota.bytes += (uint64_t)bytes;
    row_store(tree, &quota);
}

void quota_charge(struct tree *tree, uint64_t dir, int64_t nodes, int64_t bytes)
{
    if (nodes == 0 && bytes == 0) {
        return;
    }
    for (bool is_any = climb(tree, &dir); is_any; is_any = climb_on(tree, &dir)) {
        add(tree, dir, nodes, bytes);
    }
}

void quota_charge_data(struct tree *tree, const struct node_attr *attr, int64_t bytes)
{
    if (bytes != 0 && has_quota(tree, attr->ino)) {
        add(tree, attr->ino, 0, bytes);
    }
    if (attr->ino != ROOT_INO) {
        quota_charge(tree, attr->parent, 0, bytes);
    }
}

enum err quota_check_move(struct tree *tree, uint64_t from_dir, uint64_t to_dir)
{
    bool from_any = climb(tree, &from_dir);
    bool to_any = climb(tree, &to_dir);

    return from_any == to_any && (!from_any || from_dir == to_dir) ? ERR_OK : ERR_CROSS_QUOTA;
}

bool tree_quota_get(struct tree *tree, uint64_t ino, struct tree_quota *out)
{
    if (!climb(tree, &ino)) {
        return false;
    }
    row_load(tree, ino, out);
    return true;
}

/* ---- setting a quota ---- */

struct counting {
    struct tree *tree;
    struct buffer *inos;   /* be64 of the directories that are still to be counted */
    struct buffer *linked; /* inos of hard-linked files, or NULL */
    uint64_t nodes;
    uint64_t bytes;
};

static bool count_child(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                        size_t value_len)
{
    struct counting *counting = arg;
    struct node_attr attr;

    (void)key;
    (void)key_len;
    link_child_attr(counting->tree, ROOT_INO, value, value_len, &attr);
    counting->nodes++;
    counting->bytes += attr.data_bytes;
    if (node_is_linked(&attr) && counting->linked != NULL) {
        CHECK(buffer_append(counting->linked, &attr.ino, sizeof(attr.ino)) == ERR_OK);
    }
    if (attr.children != 0) {
        CHECK(buffer_append_be64(counting->inos, attr.ino) == ERR_OK);
    }
    return counting->nodes <= QUOTA_COUNT_MAX;
}

enum err quota_count_below(struct tree *tree, const struct node_attr *attr, struct tree_quota *out,
                           struct buffer *linked)
{
    struct counting counting = {
        .tree = tree, .inos = &tree->scratch.list, .linked = linked, .bytes = attr->data_bytes};

    buffer_clear(counting.inos);
    CHECK(buffer_append_be64(counting.inos, attr->ino) == ERR_OK);
    for (size_t i = 0; i < counting.inos->len && counting.nodes <= QUOTA_COUNT_MAX; i += 8) {
        struct row_key key = key_of_children(get_be64(counting.inos->data + i), 0);
        row_scan(tree, &key, 9, count_child, &counting);
    }
    out->nodes = counting.nodes;
    out->bytes = counting.bytes;
    return counting.nodes <= QUOTA_COUNT_MAX ? ERR_OK : ERR_LIMIT;
}

static int compare_inos(const void *a, const void *b)
{
    const uint64_t *left = a;
    const uint64_t *right = b;

    return (*left > *right) - (*left < *right);
}

/* Corrects the counts so that a hard-linked file counts once. ERR_CROSS_QUOTA: a file has a name outside the
 * subtree. */
static enum err count_once(struct tree *tree, const struct buffer *linked, struct tree_quota *quota)
{
    uint64_t *inos = (uint64_t *)(void *)linked->data;
    size_t count = linked->len / sizeof(*inos);
    size_t names = 0;

    if (count != 0) {
        qsort(inos, count, sizeof(*inos), compare_inos);
    }
    for (size_t i = 0; i < count; i += names) {
        const struct node_attr *attr = &tree->scratch.walker.attr;
        CHECK(node_load(tree, inos[i], &tree->scratch.walker));
        for (names = 1; i + names < count && inos[i + names] == inos[i]; names++) {
        }
        if (names != attr->links) {
            return ERR_CROSS_QUOTA;
        }
        quota->nodes -= names - 1;
        quota->bytes -= (names - 1) * attr->data_bytes;
    }
    return ERR_OK;
}

/* Counts the subtree of a directory that gets a new quota. */
static enum err count_all(struct tree *tree, const struct node_attr *attr, struct tree_quota *quota)
{
    struct buffer linked = {0};
    enum err err = quota_count_below(tree, attr, quota, &linked);

    if (err == ERR_OK) {
        err = count_once(tree, &linked, quota);
    }
    buffer_done(&linked);
    return err;
}

/* Sets the limits of a directory. Without any limit, its quota is removed. */
static enum err set(struct tree *tree, const struct node_attr *attr, const Wire__QuotaOp *op)
{
    struct tree_quota quota = {.ino = attr->ino};
    bool is_new = !has_quota(tree, attr->ino);
    enum err err = ERR_OK;

    if (!is_new) {
        row_load(tree, attr->ino, &quota);
    }
    quota.nodes_max = op->set_nodes ? op->nodes_max : quota.nodes_max;
    quota.bytes_max = op->set_bytes ? op->bytes_max : quota.bytes_max;
    if (quota.nodes_max == 0 && quota.bytes_max == 0) {
        quota_remove(tree, attr->ino);
        return ERR_OK;
    }
    if (is_new) {
        err = tree->quota_count < QUOTAS_MAX ? count_all(tree, attr, &quota) : ERR_LIMIT;
        if (err != ERR_OK) {
            return err;
        }
        note(tree, attr->ino);
    }
    row_store(tree, &quota);
    return ERR_OK;
}

bool quota_is_valid(const void *message)
{
    const Wire__QuotaOp *op = message;

    return address_is_valid(op->at) && (op->set_nodes || op->set_bytes) &&
           (op->set_nodes || op->nodes_max == 0) && (op->set_bytes || op->bytes_max == 0);
}

enum err tree_quota_set(struct apply *apply, const void *message)
{
    const Wire__QuotaOp *op = message;
    struct place *at = &apply->tree->scratch.at;
    struct tree_address address = address_from_wire(op->at);
    enum err err = place_find(apply->tree, &address, &apply->who, at);

    if (err != ERR_OK) {
        return err;
    }
    if (!apply->who.trusted && apply->who.uid != 0) {
        return ERR_PERM;
    }
    if (!node_may_have_children(&at->node->attr)) {
        return ERR_NOT_DIR;
    }
    err = set(apply->tree, &at->node->attr, op);
    if (err != ERR_OK) {
        return err;
    }
    apply->out->ino = at->node->attr.ino;
    apply->out->has_attr = true;
    apply->out->attr = at->node->attr;
    return ERR_OK;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests whether a node can be read without waiting for the disk. If not, the caller can postpone the read until the
 * rows are in memory.
 *
 * The test walks to the node one row at a time, because each row is needed to build the key of the next. Each step
 * loads its node into tree->scratch.walker. If the node does not exist, the walker's ino is NONE.
 */
#include "server/tree/nodes/cached.h"

#include "common/node/path.h"
#include "server/tree/rows/guard.h"
#include "server/tree/tree_internal.h"

#define NONE UINT64_MAX

static bool is_row_cached(struct tree *tree, struct row_key key)
{
    return row_is_cached(tree, key, /* prefix_len */ 0);
}

/* Loads a child if its rows are cached. Returns false if they are not. */
static bool step_down(struct tree *tree, uint64_t parent, struct node_name name)
{
    struct node *node = &tree->scratch.walker;
    struct row_key key = key_of_child(parent, name);
    struct link_row link;

    node->attr.ino = NONE;
    if (!is_row_cached(tree, key)) {
        return false;
    }
    if (!row_get(tree, key, &node->row)) {
        return true;
    }
    if (link_row_decode(node->row.data, node->row.len, &link) &&
        !is_row_cached(tree, key_of(LINKED_ROW, link.ino))) {
        return false;
    }
    (void)node_load_child(tree, parent, name, node);
    return true;
}

/* Like step_down, for the node with this ino. */
static bool step_to(struct tree *tree, uint64_t ino)
{
    struct node *node = &tree->scratch.walker;

    node->attr.ino = NONE;
    if (ino == ROOT_INO) {
        return is_row_cached(tree, ROOT_KEY) && node_load(tree, ino, node);
    }
    if (!is_row_cached(tree, key_of(PATH_ROW, ino))) {
        return false;
    }
    const struct buffer *row = row_read(tree, key_of(PATH_ROW, ino));
    if (row != NULL && row->len != 0) {
        struct node_name name;
        uint64_t parent = path_row_decode(row, &name);
        return step_down(tree, parent, name);
    }
    return row == NULL ||
           (is_row_cached(tree, key_of(LINKED_ROW, ino)) && node_load(tree, ino, node));
}

static bool path_is_cached(struct tree *tree, const struct tree_address *at)
{
    const struct node_attr *attr = &tree->scratch.walker.attr;
    struct node_name name;
    size_t offset = 0;
    bool is_cached = step_to(tree, ROOT_INO);

    while (is_cached && attr->ino != NONE &&
           path_next_name(name_of(at->path, at->path_len), &offset, &name)) {
        is_cached = step_down(tree, attr->ino, name);
    }
    return is_cached;
}

static bool ino_is_cached(struct tree *tree, const struct tree_address *at)
{
    bool is_cached = step_to(tree, at->ino);

    while (is_cached && tree->scratch.walker.attr.ino != NONE &&
           tree->scratch.walker.attr.ino != ROOT_INO) {
        is_cached = step_to(tree, tree->scratch.walker.attr.parent);
    }
    return is_cached &&
           (at->name_len != 0 ? step_down(tree, at->ino, name_of(at->name, at->name_len))
                              : step_to(tree, at->ino));
}

/* True if all extra rows are cached. A missing row does not end the check, so all missing rows are fetched together. */
static bool extra_rows_are_cached(struct tree *tree, const struct node_attr *attr,
                                  const struct tree_extra_rows *rest)
{
    uint64_t at = rest->offset - rest->offset % DATA_CHUNK_BYTES;
    bool is_cached = true;

    if (rest->has_more) {
        is_cached = !attr->has_xattrs || is_row_cached(tree, key_of(XATTRS_ROW, attr->ino));
        is_cached =
            (!attr->has_acl || is_row_cached(tree, key_of(ACL_ROW, attr->ino))) && is_cached;
    }
    if (rest->has_page && rest->cookie < UINT64_MAX) {
        is_cached = row_is_cached(tree, key_of_pair(CHILD_ROW, attr->ino, rest->cookie + 1),
                                  NUMBER_PREFIX_BYTES) &&
                    is_cached;
    }
    if (node_data_is_inline(attr->data_bytes)) {
        return is_cached;
    }
    for (; at < attr->data_bytes && (at < rest->offset || at - rest->offset < rest->bytes);
         at += DATA_CHUNK_BYTES) {
        is_cached = is_row_cached(tree, key_of_chunk(node_data_id(attr),
                                                     (uint32_t)(at / DATA_CHUNK_BYTES))) &&
                    is_cached;
    }
    return is_cached;
}

static bool all_rows_are_cached(struct tree *tree, const struct tree_address *at,
                                const struct tree_extra_rows *rest)
{
    return (at->path_len != 0 ? path_is_cached(tree, at) : ino_is_cached(tree, at)) &&
           (tree->scratch.walker.attr.ino == NONE ||
            extra_rows_are_cached(tree, &tree->scratch.walker.attr, rest));
}

static enum err try_all_rows(struct tree *tree, const struct tree_address *at,
                             const struct tree_extra_rows *rest)
{
    RETURN_GUARDED(tree, all_rows_are_cached(tree, at, rest) ? ERR_OK : ERR_BUSY);
}

bool tree_is_cached(struct tree *tree, const struct tree_address *at,
                    const struct tree_extra_rows *rest)
{
    bool is_path = at->path_len != 0;

    if (tree->kv.has_cold_rows == NULL || !*tree->kv.has_cold_rows ||
        (is_path && path_check((const char *)at->path, at->path_len, NAME_BYTES_MAX) != ERR_OK) ||
        (!is_path && at->name_len != 0 &&
         path_name_check(at->name, at->name_len, NAME_BYTES_MAX) != ERR_OK)) {
        return true;
    }
    return try_all_rows(tree, at, rest) != ERR_BUSY; /* The read itself reports damage. */
}

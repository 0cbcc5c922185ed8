/* SPDX-License-Identifier: Apache-2.0
 *
 * Tests whether a node can be read without waiting for the disk, so that a read can be postponed until its rows are in
 * memory.
 *
 * Each step needs the node of the previous step. That node is left in tree->scratch.walker, with ino NONE if it does
 * not exist.
 */
#include "server/tree/tree_cached.h"

#include "common/path.h"
#include "server/tree/tree_internal.h"

#define NONE UINT64_MAX

static bool step_down(struct tree *tree, uint64_t parent, const uint8_t *name, size_t name_len)
{
    struct node *node = &tree->scratch.walker;
    struct row_key key = key_of_child(parent, name, name_len);
    struct link_row link;

    node->attr.ino = NONE;
    if (!row_is_cached(tree, &key)) {
        return false;
    }
    if (!row_get(tree, &key, &node->row)) {
        return true;
    }
    if (link_row_decode(node->row.data, node->row.len, &link)) {
        key = key_of_linked(link.ino);
        if (!row_is_cached(tree, &key)) {
            return false;
        }
    }
    (void)node_load_child(tree, parent, name, name_len, node);
    return true;
}

static bool step_to(struct tree *tree, uint64_t ino)
{
    struct row_key key = ino == ROOT_INO ? key_of_root() : key_of_path(ino);

    tree->scratch.walker.attr.ino = NONE;
    if (!row_is_cached(tree, &key)) {
        return false;
    }
    if (ino == ROOT_INO) {
        return node_load(tree, ino, &tree->scratch.walker);
    }
    if (!row_get(tree, &key, &tree->scratch.value)) {
        return true;
    }
    if (tree->scratch.value.len != 0) {
        return step_down(tree, get_be64(tree->scratch.value.data), tree->scratch.value.data + 8,
                         tree->scratch.value.len - 8);
    }
    key = key_of_linked(ino);
    return row_is_cached(tree, &key) && node_load(tree, ino, &tree->scratch.walker);
}

static bool path_is_cached(struct tree *tree, const struct tree_address *at)
{
    const char *name = NULL;
    size_t name_len = 0;
    size_t offset = 0;
    bool is_cached = step_to(tree, ROOT_INO);

    while (is_cached && tree->scratch.walker.attr.ino != NONE &&
           path_next((const char *)at->path, at->path_len, &offset, &name, &name_len)) {
        is_cached = step_down(tree, tree->scratch.walker.attr.ino, (const uint8_t *)name, name_len);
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
    return is_cached && (at->name_len != 0 ? step_down(tree, at->ino, at->name, at->name_len)
                                           : step_to(tree, at->ino));
}

/* Checks every row, without stopping early, so that all missing rows are fetched together. */
static bool extra_rows_are_cached(struct tree *tree, const struct node_attr *attr,
                                  const struct tree_extra_rows *rest)
{
    const struct row_key xattrs = key_of_xattrs(attr->ino);
    const struct row_key acl = key_of_acl(attr->ino);
    uint64_t at = rest->offset - rest->offset % DATA_CHUNK_BYTES;
    bool is_cached = true;

    if (rest->has_more) {
        is_cached = !attr->has_xattrs || row_is_cached(tree, &xattrs);
        is_cached = (!attr->has_acl || row_is_cached(tree, &acl)) && is_cached;
    }
    if (rest->has_page && rest->cookie < UINT64_MAX) {
        struct row_key from = key_of_children(attr->ino, rest->cookie + 1);
        is_cached = row_scan_is_cached(tree, &from, 9) && is_cached;
    }
    if (node_data_is_inline(attr->data_bytes)) {
        return is_cached;
    }
    for (; at < attr->data_bytes && (at < rest->offset || at - rest->offset < rest->bytes);
         at += DATA_CHUNK_BYTES) {
        struct row_key key = key_of_chunk(attr->ino, (uint32_t)(at / DATA_CHUNK_BYTES));
        is_cached = row_is_cached(tree, &key) && is_cached;
    }
    return is_cached;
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
    return (is_path ? path_is_cached(tree, at) : ino_is_cached(tree, at)) &&
           (tree->scratch.walker.attr.ino == NONE ||
            extra_rows_are_cached(tree, &tree->scratch.walker.attr, rest));
}

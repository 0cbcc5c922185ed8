/* SPDX-License-Identifier: Apache-2.0
 *
 * Reads a local directory or file as a subtree, so that a plan (plan.h) can take it for a past state.
 */
#pragma once

#include "fs/ctl/core/subtree.h"

/* A file that the top directory gets from memory. It replaces a local file with its name. Other files with the content
 * `original` are left out, with a warning, because that is a secret. */
struct local_extra {
    const char *path; /* as subtree_node.path; NULL if there is no such file */
    const struct buffer *data;
    const struct buffer *original; /* from which `data` was made */
    const char *option;            /* that has given it, for warnings */
};

/* The caller sets subtree.top to the local path, may set subtree.excludes, left_out, key_file
 * and `extra`, and zeroes the rest. */
struct local_tree {
    /* Each name is a node of its own, with an ino that no node of the tree has. A file SUBTREE_DATA_NAME is the data of
     * its directory. */
    struct subtree subtree;
    const char *const *left_out; /* further patterns like subtree.excludes, or NULL */
    const char *key_file;        /* leave out files with its content, and warn of them */
    size_t key_bytes;
    struct local_extra extra;
    struct omap *withheld; /* the paths of the files that key_file or `extra` has left out */
    /* subtree.top; for a directory, with its links resolved when local_tree_read began */
    char *real_top;
    const char *why; /* after ERR_IO: what is wrong with the local path subtree.path */
};

/* Reads the names, metadata and access ACLs. Follows symbolic links only on the way to the top, and only once. Fails with ERR_IO, or ERR_TOO_BIG
 * if there are more than SUBTREE_NODES_MAX nodes. */
enum err local_tree_read(struct local_tree *local);
void local_tree_done(struct local_tree *local);

/* Sets `out` to the chunk with this number of a node's data. Fails with ERR_IO if the file cannot be
 * read or has changed since local_tree_read. */
enum err local_tree_chunk(struct local_tree *local, const struct subtree_node *node,
                          uint32_t number, struct buffer *out);

/* The same for the first bytes. */
enum err local_tree_head(struct local_tree *local, const struct subtree_node *node,
                         size_t bytes_max, struct buffer *out);

/* The same for all of a node's data. Fails with ERR_FILE_TOO_BIG above FILE_BYTES_LIMIT. */
enum err local_tree_data(struct local_tree *local, const struct subtree_node *node,
                         struct buffer *out);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Holds the names and metadata of a subtree in memory. The subtree is either the current one ("today") or that of a
 * past moment. Its root is called the top.
 */
#pragma once

#include "fs/ctl/ctl.h"

#define SUBTREE_NONE      SIZE_MAX      /* no index */
#define SUBTREE_DATA_NAME ".znode-data" /* mounts show the data of a directory under this name */

struct subtree_node {
    char *path;    /* path below the top, owned, with a slash before each name; "" for the top */
    size_t parent; /* index; the top has SUBTREE_NONE */
    Wire__Attr attr;
    char *target; /* target of a symbolic link, owned; else NULL */
    /* True for a node that the history does not record: an ephemeral node, or a directory with its own history setting.
     * Set only with `marks_unrecorded`. subtree_read leaves out its children. */
    bool is_unrecorded;
};

/* The caller sets the first five fields and zeroes the rest. */
struct subtree {
    struct ctl *ctl;
    const char *top; /* a path of the tree; must outlive the subtree */
    uint64_t zxid;   /* 0: the current state, which may change while it is read */
    bool marks_unrecorded;
    size_t nodes_max;           /* 0: SUBTREE_NODES_MAX */
    struct subtree_node *nodes; /* in the order of subtree_order; nodes[0] is the top */
    size_t count;
    size_t capacity;
    struct buffer path; /* the absolute path of the last read, a C string: it locates an error */
};

/* Reads all nodes. The count is 0 if the top does not exist. ERR_BAD_VERSION: a directory has vanished meanwhile.
 * ERR_TOO_BIG: more than nodes_max nodes. ERR_MALFORMED: an invalid or repeated name. Errors of reads. */
enum err subtree_read(struct subtree *subtree);

/* Reports an error of subtree_read, with the path that caused it. Returns the command's exit code. */
enum ctl_exit subtree_fail(const struct subtree *subtree, enum err err);

/* Frees the nodes; the subtree can be read again. */
void subtree_done(struct subtree *subtree);

/* Compares two paths of nodes, so that each directory comes directly before all that it contains. */
int subtree_order(const char *a, const char *b);

/* Returns the index of the node with this path, or SUBTREE_NONE. */
size_t subtree_find(const struct subtree *subtree, const char *path);

/* Sets `out` to the absolute path, as a C string, of a node's path below `top`. */
enum err subtree_join(const char *top, const char *path, struct buffer *out);

/* Sets `out` to the node's data, or to the target of a symbolic link. */
enum err subtree_data(struct subtree *subtree, const struct subtree_node *node, struct buffer *out);

/* Reads the node's extended attributes and its ACL. *out as for ctl_ask. */
enum err subtree_xattrs(struct subtree *subtree, const struct subtree_node *node,
                        Wire__Answer **out);

/* True if mounts show the node as a directory. */
bool subtree_is_dir(const struct subtree_node *node);

/* True if both are the same node with the same data version. If not, the data may still be equal. */
bool subtree_is_same_version(const struct subtree_node *a, const struct subtree_node *b);

/* True if both are the same node, and nothing about it has changed. If not, everything may still be equal. */
bool subtree_is_unchanged(const struct subtree_node *a, const struct subtree_node *b);

/* ---- answers of subtree_xattrs ---- */

/* Returns the attribute with this name, or NULL. */
const Wire__Xattr *subtree_find_xattr(const Wire__Answer *answer, ProtobufCBinaryData name);

/* True if the answer has an attribute with the same name and value. */
bool subtree_has_xattr(const Wire__Answer *answer, const Wire__Xattr *xattr);

/* True if the ZooKeeper ACLs are equal. */
bool subtree_has_same_acl(const Wire__Answer *a, const Wire__Answer *b);

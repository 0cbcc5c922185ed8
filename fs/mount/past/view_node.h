/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of the nodes that the kernel knows in the view of the past (view.h).
 *
 * The table takes at most VIEW_NODES_BYTES_MAX bytes. To make room it drops the unreferenced nodes that were used least
 * recently. The kernel then gets ESTALE for their nodeids and looks the path up again, just as after a restart of the
 * mount process. No nodeid is ever used twice on one FUSE connection.
 */
#pragma once

#include "common/base/table.h"
#include "fs/mount/nodes/inode.h"

enum view_kind {
    VIEW_DIR,     /* DIR/.quorumfs */
    VIEW_MOMENTS, /* DIR/.quorumfs/at */
    VIEW_PAST,    /* DIR/.quorumfs/at/MOMENT, and all below */
};

/* A node's hash key is this struct followed by the node's name and path. So the struct must have no padding. */
struct view_key {
    uint64_t parent; /* nodeid */
    uint64_t zxid;   /* VIEW_PAST: the moment's zxid; else 0 */
    uint64_t ino;    /* the node's ino for VIEW_PAST, otherwise the ino of DIR */
    enum face face;
    enum view_kind kind;
};

/* A node of the view. The kernel allows only one name for each directory. So a directory with several paths gets a
 * separate node for each path. */
struct view_node {
    uint64_t nodeid;
    UT_hash_handle by_nodeid;
    UT_hash_handle by_key;
    struct view_node *prev; /* in the list of unreferenced nodes */
    struct view_node *next;
    struct view_node *parent; /* one reference; NULL if the parent is not in the view */
    uint32_t refs;            /* references from children, tasks and open files */
    bool has_xattrs;
    uint64_t nlookup; /* the kernel's lookup count */
    uint64_t seed;    /* seed for st_ino; shared by all nodes of one point in time */
    /* For VIEW_PAST, the absolute path that the node had at the moment shown. Empty for other nodes. Points into
     * `text`. */
    const char *path;
    struct view_key key;
    char text[]; /* name and path, each NUL-terminated; part of the hash key */
};

/* The view uses temporary nodeids with the directory bit set. No node of the tree has such a nodeid. */
static inline bool view_has(uint64_t nodeid)
{
    return kinode_is_temporary(nodeid) && (nodeid & 1) != 0;
}

/* mount->view_nodes. */
struct view_nodes {
    struct view_node *by_nodeid;
    struct view_node *by_key;
    struct view_node *unreferenced; /* the least recently used first */
    size_t bytes;
    /* The inode generation of all entries. It makes NFS file handles from an earlier FUSE connection fail with
     * ESTALE. */
    uint32_t generation;
};

void view_nodes_done(struct view_nodes *nodes);

/* Finds or adds a node and raises its lookup count. If the parent is in the view, the caller must hold a reference to
 * the parent. Returns NULL if the table is full of referenced nodes. */
struct view_node *view_node_look_up(struct mount *mount, const struct view_key *key,
                                    const char *name, const char *path);

/* Returns NULL if the node was evicted, or if an earlier mount process issued this nodeid. */
struct view_node *view_node_get(struct mount *mount, uint64_t nodeid);

/* A node stays in the table while it has references. When the last reference is dropped, the node becomes the most
 * recently used one. */
void view_node_ref(struct mount *mount, struct view_node *node);
void view_node_unref(struct mount *mount, struct view_node *node); /* `node` may be NULL */

/* Lowers the lookup count. Does nothing for an unknown nodeid. */
void view_node_forget(struct mount *mount, uint64_t nodeid, uint64_t count);

/* Returns the st_ino for the node `ino` at the same point in time as `node`. The result differs from the st_ino of
 * every node in the live tree and at other points in time. It is the same for all names of a file and on all hosts. */
uint64_t view_node_st_ino(const struct view_node *node, uint64_t ino, enum face face);

/* SPDX-License-Identifier: Apache-2.0
 *
 * The table of the nodes that the kernel knows in the view of the past (view.h).
 *
 * The table holds at most VIEW_NODES_BYTES_MAX. To make room it drops the unreferenced nodes that were used least
 * recently. The kernel then gets ESTALE for their nodeids and looks the path up again, as it does after a restart of
 * the mount process. No nodeid is ever used twice on one FUSE connection.
 */
#pragma once

#include "common/table.h"
#include "fs/mount/nodes/inode.h"

enum view_kind {
    VIEW_FOLDER,  /* DIR/.quorumfs */
    VIEW_MOMENTS, /* DIR/.quorumfs/at */
    VIEW_PAST,    /* DIR/.quorumfs/at/MOMENT, and all below */
};

/* A node's hash key is this struct followed by the node's name and path. So the struct must have no padding. */
struct view_key {
    uint64_t parent; /* nodeid */
    uint64_t zxid;   /* VIEW_PAST: the moment's zxid; else 0 */
    uint64_t ino;    /* VIEW_PAST: the node's ino; else DIR's */
    enum face face;
    enum view_kind kind;
};

/* A directory has one node for each path that leads to it, because the kernel allows it only one name. */
struct view_node {
    uint64_t nodeid;
    UT_hash_handle by_nodeid;
    UT_hash_handle by_key;
    struct view_node *prev; /* in the list of unreferenced nodes */
    struct view_node *next;
    struct view_node *parent; /* one reference; NULL: the parent is not in the view */
    uint32_t refs;            /* children, tasks and open files */
    bool has_xattrs;
    uint64_t nlookup; /* the kernel's lookup count */
    uint64_t seed;    /* seed for st_ino; the same for all nodes of a moment */
    const char *path; /* VIEW_PAST: absolute, as of the moment; else empty. Points into `text` */
    struct view_key key;
    char text[]; /* name and path, each with a NUL; continues the key */
};

/* The view uses temporary nodeids with the directory bit set. No node of the tree has such a nodeid. */
static inline bool view_has(uint64_t nodeid)
{
    return kinode_is_temporary(nodeid) && (nodeid & 1) != 0;
}

enum err view_nodes_new(struct mount *mount); /* ERR_MEMORY */
void view_nodes_free(struct view_nodes *nodes);

/* Finds or adds a node and raises its lookup count. The caller holds a reference to the parent, if that is in the view.
 * NULL: no memory, or all nodes of the full table are referenced. */
struct view_node *view_node_look_up(struct mount *mount, const struct view_key *key,
                                    const char *name, const char *path);

/* NULL: the node was dropped, or an earlier mount process gave out this nodeid. */
struct view_node *view_node_get(struct mount *mount, uint64_t nodeid);

/* A referenced node stays in the table. Dropping the last reference counts as a use. */
void view_node_ref(struct mount *mount, struct view_node *node);
void view_node_unref(struct mount *mount, struct view_node *node); /* NULL is fine */

/* Lowers the lookup count. Does nothing for an unknown nodeid. */
void view_node_forget(struct mount *mount, uint64_t nodeid, uint64_t count);

/* The st_ino of a node in the same moment as `node`. It differs from that of every node of the tree and of other
 * moments, and is the same for all names of a file and on all hosts. */
uint64_t view_node_st_ino(const struct view_node *node, uint64_t ino, enum face face);

/* The generation of all entries. It ensures that NFS file handles from an earlier FUSE connection get ESTALE. */
uint32_t view_node_generation(const struct mount *mount);

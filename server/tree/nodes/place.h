/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves addresses to nodes. A "place" is the result: a node and its parent. Private to server/tree.
 */
#pragma once

#include "common/wire/wire.h"
#include "server/tree/nodes/node.h"

struct apply;

/* A resolved address. `node` and `parent` point at the two slots, in either order. */
struct place {
    struct node *parent;
    struct node *node;
    bool has_parent; /* *parent is loaded; always false for the root */
    bool has_node;
    uint64_t moved;        /* after a lookup by path, the highest attr.moved along the path */
    bool is_short;         /* found by its short name, which is not a stable identifier */
    bool hides_native;     /* an ancestor is a BARRIER_NATIVE for this ZooKeeper client */
    struct node_name name; /* points into name_bytes */
    uint8_t name_bytes[NAME_BYTES_MAX];
    struct node slots[2];
};

/* Cached facts about the ancestors of path_cache's directory. */
struct path_above {
    uint64_t moved;    /* the highest attr.moved along the path */
    bool is_open;      /* every ZooKeeper client may traverse all the ancestors */
    bool hides_native; /* place.hides_native for the client in path_cache.ids */
};

/* Caches the directory of the last resolved path, because the next path often passes through the same directory. */
struct path_cache {
    struct buffer path; /* the directory's path, or empty if nothing is cached */
    uint64_t parent;    /* ino of the cached directory's parent */
    struct path_above above;
    /* Unless above.is_open: the ids of a ZooKeeper client that may traverse all the ancestors, or empty. */
    struct buffer ids;
};

/* Call whenever the mode or an ACL of a node may have changed. The node could be an ancestor of the cached directory. */
void path_cache_note_permissions(struct tree *tree, const struct node_attr *attr);

void place_init(struct place *place);
/* Loads the node `ino` into *out, without permission checks. Returns false if there is no such node. */
bool place_load(struct tree *tree, uint64_t ino, struct place *out);
/* Inserts a slash and a name at the start of a path. */
void path_prepend(struct buffer *path, struct node_name name);
/* Like path_next in common/node/path.h, for a struct node_name. */
bool path_next_name(struct node_name path, size_t *offset, struct node_name *out);
/* Resolves an address. If only the last name is missing, this succeeds with has_node false and has_parent true. */
enum err place_resolve(struct tree *tree, const struct tree_address *at,
                       const struct tree_identity *who, struct place *out);
/* Like place_resolve, but returns ERR_NO_NODE if the node is missing. */
enum err place_find(struct tree *tree, const struct tree_address *at,
                    const struct tree_identity *who, struct place *out);
/* Like place_find, for an address in the command that is being applied. */
enum err place_find_wire(const struct apply *apply, const Wire__Address *at, struct place *out);
/* Loads the parent of the node, unless it is loaded or the node is the root. */
void place_load_parent(struct tree *tree, struct place *place);
/* Descends from the current node to the child with this name. The child need not exist. */
enum err place_step(struct tree *tree, const struct tree_identity *who, struct place *place,
                    struct node_name name);
/* Splits an address into a directory and a last name, and loads the directory into out->node. The name is not validated
 * yet. A ZooKeeper client needs `perms` on the directory. */
enum err place_find_dir(const struct apply *apply, const Wire__Address *at, uint32_t perms,
                        struct place *out, struct node_name *out_name);
bool address_is_valid(const Wire__Address *at);
/* Like path_check, with the limit of the tree's feature level. */
enum err place_check_path(const struct tree *tree, struct node_name path, size_t name_max);
/* Like address_is_valid, but allows a zxid. */
bool past_address_is_valid(const Wire__Address *at);
struct tree_address address_from_wire(const Wire__Address *at);

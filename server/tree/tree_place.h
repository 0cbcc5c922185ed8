/* SPDX-License-Identifier: Apache-2.0
 *
 * Resolves addresses to nodes. A "place" is the result: a node and its parent. Private to server/tree.
 */
#pragma once

#include "common/wire.h"
#include "server/tree/tree_node.h"

struct apply;

/* A resolved address. `node` and `parent` point at the two slots, in either order. */
struct place {
    struct node *parent;
    struct node *node;
    bool has_parent; /* *parent is loaded; never for the root */
    bool has_node;
    uint64_t moved;        /* found by path: the newest `moved` of the nodes on it */
    bool is_short;         /* found by a short name, which a node created later may take over */
    bool is_shut;          /* the root hides native nodes from this ZooKeeper client */
    struct node_name name; /* points into name_bytes */
    uint8_t name_bytes[NAME_BYTES_MAX];
    struct node slots[2];
};

/* The result of walking down to a directory. */
struct path_above {
    uint64_t moved; /* as in struct place */
    bool is_open;   /* every ZooKeeper client may pass all directories above it */
};

/* Caches the directory of the last resolved path, because the next path often passes through the same directory. */
struct path_cache {
    struct buffer path; /* empty: nothing is known */
    uint64_t parent;    /* ino of the directory's parent */
    struct path_above above;
};

/* Invalidates the path cache, because a node's path may have changed or vanished. */
void path_cache_clear(struct tree *tree);
/* Call for each stored node. The node may be on the cached path, and may now deny access to ZooKeeper clients. */
void path_cache_note_stored(struct tree *tree, const struct node_attr *attr);

void place_init(struct place *place);
void place_done(struct place *place);
/* ERR_OK also if the last name is missing: then has_node is false (and has_parent true). */
enum err place_resolve(struct tree *tree, const struct tree_address *at,
                       const struct tree_identity *who, struct place *out);
/* Like place_resolve, but returns ERR_NO_NODE if the node is missing. */
enum err place_find(struct tree *tree, const struct tree_address *at,
                    const struct tree_identity *who, struct place *out);
void place_load_parent(struct tree *tree, struct place *place);
/* Descends from the current node to the child with this name, which may be missing. */
enum err place_step(struct tree *tree, const struct tree_identity *who, struct place *place,
                    const uint8_t *name, size_t name_len);
/* Splits an address into a directory and a name in it. */
enum err place_split(const struct tree *tree, const Wire__Address *at, struct tree_address *out_dir,
                     const uint8_t **out_name, size_t *out_name_len);
/* Finds the directory in which a name is created or removed. Checks its ZooKeeper ACL before anything else. */
enum err place_find_dir(const struct apply *apply, const struct tree_address *dir_at,
                        uint32_t perms, struct place *at);
bool address_is_valid(const Wire__Address *at);
/* Like address_is_valid, but allows a zxid. */
bool past_address_is_valid(const Wire__Address *at);
struct tree_address address_from_wire(const Wire__Address *at);

/* SPDX-License-Identifier: Apache-2.0
 *
 * Keeps the nodes of the view, by nodeid and by key.
 *
 * Invariants:
 *   1. A node is in the list `unreferenced` exactly while its `refs` is zero.
 *   2. A node without references and without lookups is not in the table.
 */
#include "fs/mount/past/view_node.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/limits.h"

_Static_assert(sizeof(struct view_key) == 32, "the key has no padding");
_Static_assert(offsetof(struct view_node, text) ==
                   offsetof(struct view_node, key) + sizeof(struct view_key),
               "the text continues the key");

/* These bits mark the st_ino of a node of the view. No nodeid of the tree or of the mount's own files has both bits
 * set. */
#define ST_INO_BITS (3ull << 62)

static size_t bytes_of(const struct view_node *node)
{
    return sizeof *node + (size_t)(node->path - node->text) + strlen(node->path) + 1;
}

static unsigned key_bytes_of(const struct view_node *node)
{
    return (unsigned)(bytes_of(node) - offsetof(struct view_node, key));
}

/* Frees `node`, which must not be in any list. Also frees each ancestor that is left without references and lookups. */
static void drop(struct view_nodes *nodes, struct view_node *node)
{
    while (node != NULL) {
        struct view_node *parent = node->parent;
        CHECK(nodes->by_nodeid != NULL && nodes->by_key != NULL);
        HASH_DELETE(by_nodeid, nodes->by_nodeid, node);
        HASH_DELETE(by_key, nodes->by_key, node);
        nodes->bytes -= bytes_of(node);
        free(node);
        node = parent != NULL && --parent->refs == 0 ? parent : NULL;
        if (node != NULL && node->nlookup > 0) {
            DL_APPEND(nodes->unreferenced, node);
            return;
        }
    }
}

static void drop_unreferenced(struct view_nodes *nodes, struct view_node *node)
{
    DL_DELETE(nodes->unreferenced, node);
    drop(nodes, node);
}

static bool make_room(struct view_nodes *nodes, size_t bytes)
{
    while (nodes->bytes + bytes > VIEW_NODES_BYTES_MAX && nodes->unreferenced != NULL) {
        drop_unreferenced(nodes, nodes->unreferenced);
    }
    return nodes->bytes + bytes <= VIEW_NODES_BYTES_MAX;
}

static struct view_node *node_new(const struct view_key *key, const char *name, const char *path)
{
    size_t name_bytes = strlen(name) + 1;
    size_t path_bytes = strlen(path) + 1;
    struct view_node *node = xcalloc(1, sizeof *node + name_bytes + path_bytes);
    node->key = *key;
    memcpy(node->text, name, name_bytes);
    node->path = memcpy(node->text + name_bytes, path, path_bytes);
    return node;
}

static bool add(struct mount *mount, struct view_node *node)
{
    struct view_nodes *nodes = mount->view_nodes;
    if (!make_room(nodes, bytes_of(node))) {
        return false;
    }
    node->nodeid = kinode_temporary_nodeid(mount) | 1;
    HASH_ADD(by_nodeid, nodes->by_nodeid, nodeid, sizeof node->nodeid, node);
    HASH_ADD(by_key, nodes->by_key, key, key_bytes_of(node), node);
    nodes->bytes += bytes_of(node);
    DL_APPEND(nodes->unreferenced, node);
    node->parent = view_node_get(mount, node->key.parent);
    if (node->parent != NULL) {
        view_node_ref(mount, node->parent);
    }
    node->seed = node->parent != NULL && node->parent->key.kind == VIEW_PAST
                     ? node->parent->seed
                     : XXH3_64bits_withSeed(node->text, strlen(node->text), node->key.zxid);
    return true;
}

void view_nodes_done(struct view_nodes *nodes)
{
    struct view_node *node = nodes->by_nodeid;
    HASH_CLEAR(by_key, nodes->by_key);
    HASH_CLEAR(by_nodeid, nodes->by_nodeid);
    while (node != NULL) {
        struct view_node *next = node->by_nodeid.next;
        free(node);
        node = next;
    }
}

struct view_node *view_node_look_up(struct mount *mount, const struct view_key *key,
                                    const char *name, const char *path)
{
    struct view_node *made = node_new(key, name, path);
    struct view_node *node = NULL;
    HASH_FIND(by_key, mount->view_nodes->by_key, &made->key, key_bytes_of(made), node);
    if (node == NULL && add(mount, made)) {
        node = made;
    } else {
        free(made);
    }
    if (node != NULL) {
        node->nlookup++;
        view_node_ref(mount, node); /* The ref and unref mark the node as most recently used. */
        view_node_unref(mount, node);
    }
    return node;
}

struct view_node *view_node_get(struct mount *mount, uint64_t nodeid)
{
    struct view_node *node = NULL;
    HASH_FIND(by_nodeid, mount->view_nodes->by_nodeid, &nodeid, sizeof nodeid, node);
    return node;
}

void view_node_ref(struct mount *mount, struct view_node *node)
{
    if (node->refs++ == 0) {
        DL_DELETE(mount->view_nodes->unreferenced, node);
    }
}

void view_node_unref(struct mount *mount, struct view_node *node)
{
    if (node == NULL) {
        return;
    }
    CHECK(node->refs > 0);
    node->refs--;
    if (node->refs == 0 && node->nlookup > 0) {
        DL_APPEND(mount->view_nodes->unreferenced, node);
    } else if (node->refs == 0) {
        drop(mount->view_nodes, node);
    }
}

void view_node_forget(struct mount *mount, uint64_t nodeid, uint64_t count)
{
    struct view_node *node = view_node_get(mount, nodeid);
    if (node == NULL) {
        return;
    }
    node->nlookup -= MIN(count, node->nlookup);
    if (node->nlookup == 0 && node->refs == 0) {
        drop_unreferenced(mount->view_nodes, node);
    }
}

uint64_t view_node_st_ino(const struct view_node *node, uint64_t ino, enum face face)
{
    uint8_t bytes[8];
    put_be64(bytes, ino << 1 | (uint64_t)face);
    return XXH3_64bits_withSeed(bytes, sizeof bytes, node->seed) | ST_INO_BITS;
}

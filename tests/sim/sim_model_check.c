/* SPDX-License-Identifier: Apache-2.0
 *
 * Compares the nodes of a replica's tree with those of the model.
 */
#include <string.h>

#include "common/base/check.h"
#include "server/base/state.h"
#include "tests/sim/sim.h"

static void take_xattr(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                       size_t value_len)
{
    bool is_ours = name_len == 8 && memcmp(name, "user.sim", 8) == 0 && value_len == 8;
    *(uint64_t *)arg = is_ours ? get_be64(value) : UINT64_MAX;
}

/* Returns the value of the node's extended attribute, or 0 if the node has none. */
static uint64_t xattr_of(struct tree *tree, const struct tree_address *at)
{
    struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;
    struct buffer holder = {0};
    uint64_t value = 0;
    CHECK(tree_xattrs(tree, at, &trusted, take_xattr, &value, &attr, &holder) == ERR_OK);
    buffer_done(&holder);
    return value;
}

void sim_nodes_check(struct sim_node *node, const struct omap *nodes)
{
    struct sim *sim = node->sim;
    struct tree *tree = node->replica->tree;
    struct tree_identity trusted = {.trusted = true};
    struct buffer data = {0};
    const struct omap_entry *entry = omap_seek(nodes, NULL, 0);
    for (; entry != NULL; entry = omap_next(nodes, entry)) {
        struct tree_address at = {.path = entry->key, .path_len = entry->key_len};
        struct node_attr attr;
        struct model_node expected;
        size_t len = entry->value_len - sizeof expected;
        memcpy(&expected, entry->value, sizeof expected);
        if (tree_lookup(tree, &at, &trusted, &attr, NULL) != ERR_OK ||
            attr.owner != expected.owner || attr.within != expected.within ||
            attr.ino != expected.ino) {
            sim_failed(sim, "a node is missing or has another owner", node->id, entry->key_len);
        }
        if ((expected.mode != 0 && attr.mode != expected.mode) ||
            (expected.birth_ns != 0 && attr.birth_ns != expected.birth_ns)) {
            sim_failed(sim, "a node has another mode or date", node->id, entry->key_len);
        }
        if (xattr_of(tree, &at) != expected.xattr) {
            sim_failed(sim, "a node has another attribute", node->id, entry->key_len);
        }
        buffer_clear(&data);
        if (attr.kind != NODE_DIR &&
            (tree_read(tree, &at, &trusted, 0, UINT64_MAX, &attr, &data) != ERR_OK ||
             data.len != len ||
             (len > 0 && memcmp(data.data, entry->value + sizeof expected, len) != 0))) {
            sim_failed(sim, "a node has other data", node->id, entry->key_len);
        }
    }
    buffer_done(&data);
}

uint64_t sim_entry_hash(const struct raft_entry *entry)
{
    uint64_t hash = 0x9e3779b97f4a7c15u ^ entry->term << 8 ^ entry->type;
    hash = (hash ^ entry->index) * 0xbf58476d1ce4e5b9u;
    hash = (hash ^ (uint64_t)entry->time_ns) * 0xbf58476d1ce4e5b9u;
    for (size_t i = 0; i < entry->len; i++) {
        hash = (hash ^ entry->data[i]) * 0x100000001b3u;
    }
    return hash | 1;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * ZooKeeper's rules for names, and the nodes that its clients expect to exist.
 */
#include <string.h>

#include "common/check.h"
#include "server/tree/tree_operation.h"

/* ---- names ---- */

/* Decodes the code point at bytes[*at]. False: it is not valid UTF-8 in the shortest form. */
static bool take_code_point(const uint8_t *bytes, size_t len, size_t *at, uint32_t *out)
{
    static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
    uint8_t first = bytes[*at];
    size_t count = first < 0x80 ? 1 : (first >> 5) == 6 ? 2 : (first >> 4) == 14 ? 3 : 4;

    if (count == 4 && (first >> 3) != 30) {
        return false;
    }
    if (count > len - *at) {
        return false;
    }
    *out = count == 1 ? first : first & (0x7fu >> count);
    for (size_t i = 1; i < count; i++) {
        if ((bytes[*at + i] & 0xc0u) != 0x80u) {
            return false;
        }
        *out = *out << 6 | (bytes[*at + i] & 0x3fu);
    }
    *at += count;
    return *out >= least[count];
}

/* ZooKeeper's PathUtils.validatePath: no control characters, no characters that need UTF-16 surrogates, no private use
 * area, no specials. */
bool tree_zookeeper_name_is_valid(const uint8_t *name, size_t len)
{
    uint32_t point = 0;
    size_t at = 0;

    while (at < len) {
        if (!take_code_point(name, len, &at, &point) || point <= 0x1f ||
            (point >= 0x7f && point <= 0x9f) || (point >= 0xd800 && point <= 0xf8ff) ||
            point >= 0xfff0) {
            return false;
        }
    }
    return true;
}

/* ---- nodes ---- */

/* A node that is there from the start. */
struct first_node {
    const char *path;
    struct buffer data;
    struct buffer acl;
    uint64_t mzxid; /* the entry that set the node's data; 0: none */
};

/* Creates a first_node as ZooKeeper shows it: with no creating entry, and not counted in its parent's creates. Does
 * nothing if the name is taken or the create fails. */
static void make(const struct apply *apply, const struct first_node *first)
{
    struct place *at = &apply->tree->scratch.at;
    struct tree_result result = {.zxid = apply->zxid};
    struct apply own = *apply;
    Wire__Address address = WIRE__ADDRESS__INIT;
    Wire__CreateOp op = WIRE__CREATE_OP__INIT;
    uint64_t pzxid = 0;

    address.path = wire_bytes(first->path, strlen(first->path));
    op.at = &address;
    op.kind = WIRE__KIND__KIND_PLAIN;
    op.mode = PLAIN_MODE;
    op.data = wire_bytes(first->data.data, first->data.len);
    op.acl = wire_bytes(first->acl.data, first->acl.len);
    own.who = (struct tree_identity){.trusted = true};
    own.out = &result;
    if (place_resolve(
            own.tree,
            &(struct tree_address){.path = address.path.data, .path_len = address.path.len},
            &own.who, at) != ERR_OK ||
        at->has_node) {
        return;
    }
    pzxid = at->parent->attr.pzxid;
    if (tree_create(&own, &op) != ERR_OK) {
        return;
    }
    at->node->attr.native = false;
    at->node->attr.czxid = 0;
    at->node->attr.mzxid = first->mzxid;
    at->node->attr.pzxid = 0;
    at->node->attr.birth_ns = 0;
    at->node->attr.mtime_ns = first->mzxid != 0 ? apply->now_ns : 0;
    at->node->attr.aversion = first->acl.len != 0 ? UINT32_MAX : 0; /* as in ZooKeeper */
    at->parent->attr.creates--;
    at->parent->attr.pzxid = pzxid;
    node_store(own.tree, at->node);
    node_store(own.tree, at->parent);
    tree_event_amend(own.tree, at->node, at->parent);
}

void zookeeper_nodes_make(const struct apply *apply)
{
    static const struct acl_line all_may_read = {
        .perms = ACL_READ,
        .scheme = (const uint8_t *)"world",
        .scheme_len = 5,
        .id = (const uint8_t *)"anyone",
        .id_len = 6,
    };
    struct first_node config = {.path = ZOOKEEPER_CONFIG_PATH};

    config.mzxid = tree_config_text(apply->tree, &config.data);
    CHECK(acl_append(&config.acl, &all_may_read) == ERR_OK);
    make(apply, &(struct first_node){.path = "/zookeeper"});
    make(apply, &config);
    make(apply, &(struct first_node){.path = "/zookeeper/quota"});
    buffer_done(&config.data);
    buffer_done(&config.acl);
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Maps log indexes to the zxids that ZooKeeper clients see.
 *
 * A client from another ensemble has seen larger zxids than ours and would be refused. So the zxids jump above that
 * ensemble's before its first node is imported. The jump affects only new entries. Older zxids stay valid and later
 * entries still have larger ones, so all comparisons by clients hold across the jump, even in connected sessions.
 *
 * Invariant: each jump is an element of tree->zxid_bases, and both `from` and `added` ascend in that array.
 */
#include "common/check.h"
#include "server/tree/tree_operation.h"

#define BASE_BYTES 16u
#define EPOCH_BITS 32u /* the low bits of a ZooKeeper zxid count entries, the high bits leaders */

void zxid_bases_load(struct tree *tree)
{
    struct row_key key = key_of_zxid_bases();

    tree->zxid_base_count = 0;
    if (!row_get(tree, &key, &tree->scratch.value)) {
        return;
    }
    tree->zxid_base_count = tree->scratch.value.len / BASE_BYTES;
    CHECK_OP(tree->zxid_base_count, <=, ZXID_BASES_MAX);
    CHECK_OP(tree->scratch.value.len % BASE_BYTES, ==, 0);
    for (size_t i = 0; i < tree->zxid_base_count; i++) {
        const uint8_t *row = tree->scratch.value.data + i * BASE_BYTES;
        tree->zxid_bases[i] = (struct zxid_base){.from = get_be64(row), .added = get_be64(row + 8)};
    }
}

static void store(struct tree *tree)
{
    struct row_key key = key_of_zxid_bases();
    uint8_t row[ZXID_BASES_MAX * BASE_BYTES];

    for (size_t i = 0; i < tree->zxid_base_count; i++) {
        put_be64(row + i * BASE_BYTES, tree->zxid_bases[i].from);
        put_be64(row + i * BASE_BYTES + 8, tree->zxid_bases[i].added);
    }
    row_put(tree, &key, row, tree->zxid_base_count * BASE_BYTES);
}

uint64_t tree_zookeeper_zxid(const struct tree *tree, uint64_t zxid)
{
    for (size_t i = tree->zxid_base_count; i > 0; i--) {
        if (zxid >= tree->zxid_bases[i - 1].from) {
            return zxid + tree->zxid_bases[i - 1].added;
        }
    }
    return zxid;
}

bool zxid_is_valid(const void *message)
{
    const Wire__ZxidOp *op = message;

    return op->above <= ZXID_ABOVE_MAX;
}

enum err tree_zxid_raise(struct apply *apply, const void *message)
{
    const Wire__ZxidOp *op = message;
    struct tree *tree = apply->tree;
    uint64_t next = ((op->above >> EPOCH_BITS) + 1) << EPOCH_BITS;

    if (!apply->who.trusted) {
        return ERR_PERM;
    }
    if (tree_zookeeper_zxid(tree, apply->zxid) > op->above) {
        return ERR_OK;
    }
    if (tree->zxid_base_count == ZXID_BASES_MAX) {
        return ERR_LIMIT;
    }
    tree->zxid_bases[tree->zxid_base_count++] =
        (struct zxid_base){.from = apply->zxid, .added = next - apply->zxid};
    store(tree);
    return ERR_OK;
}

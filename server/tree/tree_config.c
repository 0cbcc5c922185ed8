/* SPDX-License-Identifier: Apache-2.0
 *
 * The member list for ZooKeeper clients: the data of /zookeeper/config.
 *
 * The list has its own row, because the node need not exist: the first ZooKeeper session creates it, and a mount may
 * remove it. If the node exists, its data is the text of the list, and its watchers are notified as for any other
 * change.
 */
#include <inttypes.h>
#include <string.h>

#include "common/check.h"
#include "server/tree/tree_operation.h"

#define ENTRY_BYTES 8u

/* Replaces *out with the members of the newest ConfigOp. Returns the index of its entry, or 0 if there was none. */
static uint64_t load(struct tree *tree, struct buffer *out)
{
    struct row_key key = key_of_config();
    uint64_t entry = 0;

    if (!row_get(tree, &key, out)) {
        buffer_clear(out);
        return 0;
    }
    CHECK_OP(out->len, >, ENTRY_BYTES);
    entry = get_be64(out->data);
    buffer_consume(out, ENTRY_BYTES);
    return entry;
}

bool tree_config_get(struct tree *tree, uint64_t *out_version, struct buffer *out)
{
    uint64_t entry = load(tree, out);

    *out_version = tree_zookeeper_zxid(tree, entry);
    return entry != 0;
}

uint64_t tree_config_text(struct tree *tree, struct buffer *out)
{
    uint64_t entry = load(tree, out);

    if (entry != 0) {
        CHECK(buffer_printf(out, "version=%" PRIx64, tree_zookeeper_zxid(tree, entry)) == ERR_OK);
    }
    return entry;
}

static bool is_stored(struct tree *tree, const Wire__ConfigOp *op)
{
    struct row_key key = key_of_config();

    return row_get(tree, &key, &tree->scratch.value) &&
           tree->scratch.value.len == ENTRY_BYTES + op->members.len &&
           memcmp(tree->scratch.value.data + ENTRY_BYTES, op->members.data, op->members.len) == 0;
}

static void store(const struct apply *apply, const Wire__ConfigOp *op)
{
    struct tree *tree = apply->tree;
    struct row_key key = key_of_config();

    buffer_clear(&tree->scratch.value);
    CHECK(buffer_append_be64(&tree->scratch.value, apply->zxid) == ERR_OK);
    CHECK(buffer_append(&tree->scratch.value, op->members.data, op->members.len) == ERR_OK);
    row_put(tree, &key, tree->scratch.value.data, tree->scratch.value.len);
}

bool config_is_valid(const void *message)
{
    const Wire__ConfigOp *op = message;

    return op->members.len != 0 && op->members.len <= CONFIG_BYTES_MAX;
}

enum err tree_config_set(struct apply *apply, const void *message)
{
    const Wire__ConfigOp *op = message;
    static const struct tree_address at = {.path = (const uint8_t *)ZOOKEEPER_CONFIG_PATH,
                                           .path_len = sizeof(ZOOKEEPER_CONFIG_PATH) - 1};
    static const struct tree_identity ensemble = {.trusted = true};
    struct tree *tree = apply->tree;
    struct buffer text = {0};

    if (is_stored(tree, op)) {
        return ERR_OK; /* A leader proposed it twice. */
    }
    store(apply, op);
    apply->who = ensemble;
    if (place_find(tree, &at, &ensemble, &tree->scratch.at) == ERR_OK &&
        file_may_be_written(tree->scratch.at.node)) {
        (void)tree_config_text(tree, &text);
        tree_file_replace(apply, tree->scratch.at.node, &text);
        buffer_done(&text);
    }
    return ERR_OK;
}

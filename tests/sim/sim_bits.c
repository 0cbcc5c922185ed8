/* SPDX-License-Identifier: Apache-2.0
 *
 * A bad bit in the store of a simulated replica, and the scrubs that find it. The store's checksums turn the bit into a
 * row that cannot be read. Only a snapshot replaces that row.
 */
#include <inttypes.h>
#include <xxhash.h>

#include "common/base/check.h"
#include "server/tree/tree.h"
#include "tests/lib/kv_memory.h"
#include "tests/sim/sim.h"

void sim_bits_spoil(struct sim_node *node, uint64_t ino)
{
    struct sim_bits *bits = &node->bits;

    sim_trace(node->sim, "node %" PRIu64 " gets a bad row", node->id);
    bits->has_bad_row = true;
    bits->key[0] = 'D';
    put_be64(bits->key + 1, ino);
    CHECK(omap_get(node->rows, bits->key, sizeof bits->key) != NULL);
}

bool sim_bits_read_fails(struct sim_node *node, const void *key, size_t key_len)
{
    struct sim_bits *bits = &node->bits;

    if (!bits->has_bad_row || omap_compare(key, key_len, bits->key, sizeof bits->key) != 0) {
        return false;
    }
    bits->has_failed = true;
    bits->is_found = true;
    return true;
}

/* Opening a tree removes the rows that are not replicated, as it does in the daemon's checkpoint. */
static void hash_rows(const struct sim_node *node, struct scrub *scrub)
{
    struct omap *rows = NULL;

    sim_store_copy(&rows, node->rows);
    const struct kv kv = kv_memory(rows);
    struct tree *tree = tree_new(&kv);
    CHECK(tree != NULL && tree_applied_index(tree) == scrub->index);
    for (const struct omap_entry *row = omap_seek(rows, NULL, 0); row != NULL;
         row = omap_next(rows, row)) {
        scrub->hash +=
            XXH3_64bits_withSeed(row->value, row->value_len, XXH3_64bits(row->key, row->key_len));
        scrub->rows++;
    }
    tree_free(tree);
    omap_free(rows);
}

void sim_bits_scrub_begin(void *context, uint64_t index)
{
    struct sim_node *node = context;

    sim_trace(node->sim, "node %" PRIu64 " scrubs at %" PRIu64, node->id, index);
    node->scrub = (struct scrub){.state = WIRE__SCRUB_STATE__SCRUB_INTACT, .index = index};
    if (node->bits.has_bad_row) {
        node->bits.is_found = true;
        node->scrub.state = WIRE__SCRUB_STATE__SCRUB_FAILED;
    } else {
        hash_rows(node, &node->scrub);
    }
}

struct scrub sim_bits_scrub_get(void *context)
{
    const struct sim_node *node = context;

    return node->scrub;
}

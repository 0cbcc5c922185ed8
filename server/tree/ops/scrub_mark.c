/* SPDX-License-Identifier: Apache-2.0
 *
 * The operation ScrubOp. It only records its own entry, so that the schedule survives restarts.
 */
#include "server/tree/ops/scrub_mark.h"

#include "server/tree/ops/operation.h"

#define SCRUB_KEY ((struct row_key){.len = 2, .bytes = "Mv"})
#define ROW_BYTES 16u

struct scrub_mark tree_scrub_mark(const struct tree *tree)
{
    return tree->scrub_mark;
}

void scrub_mark_load(struct tree *tree)
{
    const struct buffer *row = row_read(tree, SCRUB_KEY);

    if (row != NULL) {
        CHECK_OP(row->len, ==, ROW_BYTES);
        tree->scrub_mark =
            (struct scrub_mark){get_be64(row->data), (int64_t)get_be64(row->data + 8)};
    }
}

enum err tree_scrub_mark_set(struct apply *apply, const void *message)
{
    uint8_t row[ROW_BYTES];

    (void)message;
    put_be64(row, apply->zxid);
    put_be64(row + 8, (uint64_t)apply->now_ns);
    row_put(apply->tree, SCRUB_KEY, row, sizeof row);
    scrub_mark_load(apply->tree);
    return ERR_OK;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies the patch of a write, over several turns if needed: writing 60 MiB takes a third of a second.
 *
 * Each turn applies the entry from its beginning, until the patch has done that turn's share. Finished rows go into a
 * draft, so readers see the tree as it was before the entry. The last turn commits the draft to the kv.
 *
 * Invariants:
 *   1. No other entry is applied while a patch waits, so every turn sees the same tree.
 *   2. Rows and digest are the same as if the patch had been applied at once.
 */
#include "server/tree/tree_patch.h"

#include <stdlib.h>

#include "common/check.h"
#include "server/tree/tree_internal.h"

/* Work per turn: bytes of staged parts examined, or chunks written. Each takes about 10 ms. */
#define TURN_PART_BYTES (4u * MIB)
#define TURN_CHUNKS     PATCH_CHUNKS

struct patch {
    uint64_t index; /* index of the entry */
    struct data_patch data;
    struct stage_part *parts; /* owned; the parts of the stage */
    uint32_t parts_known;
    struct omap *rows; /* owned; the draft, between turns */
    uint64_t digest;   /* including these rows */
};

/* Copies the source node's data for the current window. */
static void copy(struct data_patch *data, const struct node *from)
{
    struct buffer *bytes = &data->tree->scratch.part;
    uint64_t end = data->at + data->len;

    end = end < from->attr.data_bytes ? end : from->attr.data_bytes;
    for (uint64_t at = data->at; at < end; at += DATA_CHUNK_BYTES) {
        uint64_t len = end - at < DATA_CHUNK_BYTES ? end - at : DATA_CHUNK_BYTES;
        buffer_clear(bytes);
        CHECK(data_read(data->tree, from, at, (size_t)len, bytes) == ERR_OK);
        data_patch_write(data, at, bytes->data, bytes->len);
    }
}

/* Writes the data window by window, applying all sources to each. Returns false if this turn's budget is used up. */
static bool write_windows(struct data_patch *data, const struct stage_part *parts,
                          const Wire__WriteOp *op, const struct sources *sources,
                          const struct lengths *lengths, size_t touched_max)
{
    const struct stage *stage = &sources->stage;

    if (!data_patch_save(data, touched_max)) {
        return false;
    }
    while (data_patch_next(data)) {
        if (sources->from != NULL) {
            copy(data, sources->from);
        }
        stage_patch(stage, data, parts);
        for (size_t i = 0; i < op->n_ranges; i++) {
            const Wire__Range *range = op->ranges[i];
            data_patch_write(data, range->offset, range->data.data, range->data.len);
        }
        data_patch_write(data, lengths->append_at + stage->append_bytes, op->append.data,
                         op->append.len);
        if (data->touched >= touched_max) {
            data_patch_rest(data);
            return false;
        }
    }
    return true;
}

/* Starts a patch of several turns. */
static struct patch *patch_new(struct tree *tree, struct node *node, const struct stage *stage,
                               const struct lengths *lengths)
{
    struct patch *patch = malloc(sizeof(*patch));

    CHECK(patch != NULL);
    *patch = (struct patch){.index = tree->index,
                            .parts = calloc(stage->part_count + 1u, sizeof(*patch->parts)),
                            .rows = omap_new(),
                            .digest = tree->digest};
    CHECK(patch->parts != NULL && patch->rows != NULL);
    data_patch_begin(&patch->data, tree, node, lengths->kept, lengths->bytes);
    return patch;
}

bool patch_waits(const struct tree *tree)
{
    return tree->patch != NULL;
}

void patch_drop(struct tree *tree)
{
    if (tree->patch != NULL) {
        free(tree->patch->parts);
        omap_free(tree->patch->rows);
        free(tree->patch);
        tree->patch = NULL;
    }
}

/* The next turn of a patch that may take several. */
static bool go_on(struct tree *tree, const Wire__WriteOp *op, const struct sources *sources,
                  const struct lengths *lengths)
{
    const struct stage *stage = &sources->stage;
    struct patch *patch = tree->patch;
    bool is_done = false;

    if (patch->parts_known < stage->part_count) {
        patch->parts_known = stage_scan(tree, stage, patch->parts, patch->parts_known,
                                        lengths->append_at, TURN_PART_BYTES);
        return false;
    }
    tree->digest = patch->digest;
    draft_resume(tree, patch->rows);
    is_done = write_windows(&patch->data, patch->parts, op, sources, lengths,
                            patch->data.touched + TURN_CHUNKS);
    patch->rows = draft_suspend(tree);
    patch->digest = tree->digest;
    return is_done;
}

static void do_at_once(struct tree *tree, struct node *node, const Wire__WriteOp *op,
                       const struct sources *sources, const struct lengths *lengths)
{
    const struct stage *stage = &sources->stage;
    struct stage_part *parts = calloc(stage->part_count + 1u, sizeof(*parts));
    struct data_patch data;

    CHECK(parts != NULL);
    (void)stage_scan(tree, stage, parts, /* known */ 0, lengths->append_at, SIZE_MAX);
    data_patch_begin(&data, tree, node, lengths->kept, lengths->bytes);
    CHECK(write_windows(&data, parts, op, sources, lengths, SIZE_MAX));
    free(parts);
}

bool patch_do(struct tree *tree, struct node *node, const Wire__WriteOp *op,
              const struct sources *sources, const struct lengths *lengths)
{
    bool is_little = sources->stage.part_count == 0 &&
                     lengths->bytes + lengths->saved <= TURN_CHUNKS * (uint64_t)DATA_CHUNK_BYTES;

    if (is_little || tree->draft != NULL) { /* a transaction does not pause within a part */
        do_at_once(tree, node, op, sources, lengths);
        return true;
    }
    if (tree->patch == NULL) {
        tree->patch = patch_new(tree, node, &sources->stage, lengths);
    }
    CHECK_OP(tree->patch->index, ==, tree->index);
    tree->patch->data.node = node;
    if (!go_on(tree, op, sources, lengths)) {
        return false;
    }
    tree->kv.take(tree->kv.context, tree->patch->rows);
    patch_drop(tree);
    return true;
}

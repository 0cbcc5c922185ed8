/* SPDX-License-Identifier: Apache-2.0
 *
 * Applies the patch of a write, over several iterations if needed: writing 60 MiB takes a third of a second.
 *
 * In each iteration, the log entry is applied again from its beginning. The checks are repeated. The patch then resumes and
 * does a limited amount of work. Finished rows go into a draft, so readers still see the tree as it was before the
 * entry. The last iteration commits the draft to the kv.
 *
 * Invariants:
 *   1. No other entry is applied while a patch waits, so every iteration sees the same tree.
 *   2. Rows and digest are the same as if the patch had been applied at once.
 */
#include "server/tree/nodes/data.h"
#include "server/tree/tree_internal.h"

/* Limits on the work of one iteration: the bytes of uploaded parts to examine, and the chunks to write. Each amounts to about
 * 10 ms. */
#define ITERATION_PART_BYTES (4u * MIB)
#define ITERATION_CHUNKS     PATCH_CHUNKS

struct patch {
    uint64_t index; /* index of the entry */
    struct data_patch data;
    struct upload_part *parts; /* owned; the parts of the upload */
    uint32_t parts_known;
    struct omap *rows; /* owned; holds the draft between iterations */
    uint64_t digest;   /* the tree's digest with the draft applied */
};

/* Copies the source node's data for the current window. */
static void copy(struct data_patch *data, const struct node *from)
{
    struct buffer *bytes = &data->tree->scratch.part;
    uint64_t end = MIN(data->at + data->len, from->attr.data_bytes);

    for (uint64_t at = data->at; at < end; at += DATA_CHUNK_BYTES) {
        buffer_clear(bytes);
        CHECK(data_read(data->tree, from, at, MIN(end - at, DATA_CHUNK_BYTES), bytes) == ERR_OK);
        data_patch_write(data, at, bytes->data, bytes->len);
    }
}

/* Writes the new data one window at a time, combining all sources of the write. Returns false if this iteration's budget is
 * used up. */
static bool write_windows(struct data_patch *data, const struct upload_part *parts,
                          const struct write_plan *plan, size_t touched_max)
{
    if (!data_patch_save(data, touched_max)) {
        return false;
    }
    while (data_patch_next(data)) {
        if (plan->from != NULL) {
            copy(data, plan->from);
        }
        upload_patch(&plan->upload, data, parts);
        for (size_t i = 0; i < plan->op->n_ranges; i++) {
            const Wire__Range *range = plan->op->ranges[i];
            data_patch_write(data, range->offset, range->data.data, range->data.len);
        }
        data_patch_write(data, plan->append_at + plan->upload.append_bytes, plan->op->append.data,
                         plan->op->append.len);
        if (data->touched >= touched_max) {
            data_patch_flush(data);
            return false;
        }
    }
    return true;
}

static void sum_up_parts(const struct upload_part *parts, struct write_plan *plan)
{
    plan->uploaded = (struct upload_part){.from = UINT64_MAX};
    for (uint32_t i = 0; i < plan->upload.part_count; i++) {
        plan->uploaded.from = MIN(plan->uploaded.from, parts[i].from);
        plan->uploaded.to = MAX(plan->uploaded.to, parts[i].to);
        plan->uploaded.chunks |= parts[i].chunks;
    }
}

/* Starts a patch that will take several iterations of the event loop. */
static struct patch *patch_new(struct tree *tree, struct node *node, const struct write_plan *plan)
{
    struct patch *patch = xmalloc(sizeof(*patch));

    *patch = (struct patch){.index = tree->index,
                            .parts = xcalloc(plan->upload.part_count + 1u, sizeof(*patch->parts)),
                            .rows = omap_new(),
                            .digest = tree->digest};
    data_patch_begin(&patch->data, tree, node, plan->kept, plan->bytes);
    return patch;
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

/* Does one iteration's share of the patch. Returns true if the patch is complete. */
static bool write_iteration(struct tree *tree, const struct write_plan *plan)
{
    struct patch *patch = tree->patch;

    if (patch->parts_known < plan->upload.part_count) {
        patch->parts_known = upload_scan(tree, &plan->upload, patch->parts, patch->parts_known,
                                         plan->append_at, ITERATION_PART_BYTES);
        return false;
    }
    tree->digest = patch->digest;
    draft_resume(tree, patch->rows);
    bool is_done =
        write_windows(&patch->data, patch->parts, plan, patch->data.touched + ITERATION_CHUNKS);
    patch->rows = draft_suspend(tree);
    patch->digest = tree->digest;
    return is_done;
}

/* True if the bytes of the append are all of the new data, and fit into one chunk. Most writes are of this kind. */
static bool is_one_piece(const struct write_plan *plan)
{
    return plan->bytes == plan->op->append.len && plan->bytes <= DATA_CHUNK_BYTES &&
           plan->kept == 0;
}

static void do_at_once(struct tree *tree, struct node *node, struct write_plan *plan)
{
    struct data_patch data;

    data_patch_begin(&data, tree, node, plan->kept, plan->bytes);
    if (is_one_piece(plan)) {
        data_patch_whole(&data, plan->op->append.data);
        return;
    }
    struct upload_part *parts = xcalloc(plan->upload.part_count + 1u, sizeof(*parts));
    (void)upload_scan(tree, &plan->upload, parts, /* known */ 0, plan->append_at, SIZE_MAX);
    CHECK(write_windows(&data, parts, plan, SIZE_MAX));
    sum_up_parts(parts, plan);
    free(parts);
}

bool patch_do(struct tree *tree, struct node *node, struct write_plan *plan)
{
    bool is_little = plan->upload.part_count == 0 &&
                     plan->bytes + plan->saved <= ITERATION_CHUNKS * (uint64_t)DATA_CHUNK_BYTES;

    if (plan->upload.kind == UPLOAD_CHUNKS) {
        data_replace(tree, node, plan->upload.data_id, plan->bytes);
        return true;
    }
    /* A transaction holds its rows in memory, so it leaves the old data to the history instead of copying it there. */
    if (tree->draft != NULL && tree->feature_level >= FEATURE_RESTORES && plan->kept == 0 &&
        !node_data_is_inline(plan->saved)) {
        data_replace(tree, node, tree->next_ino++, 0);
    }
    /* a part of a transaction is always written in one iteration */
    if (is_little || tree->draft != NULL) {
        do_at_once(tree, node, plan);
        return true;
    }
    if (tree->patch == NULL) {
        tree->patch = patch_new(tree, node, plan);
    }
    CHECK_OP(tree->patch->index, ==, tree->index);
    tree->patch->data.node = node;
    if (!write_iteration(tree, plan)) {
        return false;
    }
    sum_up_parts(tree->patch->parts, plan);
    tree->kv.take(tree->kv.context, tree->patch->rows);
    patch_drop(tree);
    return true;
}

enum err write_find_source(struct apply *apply, const Wire__Address *at, const struct node **out)
{
    struct place *from = &apply->tree->scratch.to;
    enum err err = place_find_wire(apply, at, from);

    if (err != ERR_OK) {
        return err;
    }
    if (!file_may_be_written(from->node)) {
        return ERR_INVALID;
    }
    *out = from->node;
    return past_check_source(apply, from->node, at);
}

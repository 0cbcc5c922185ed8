/* SPDX-License-Identifier: Apache-2.0
 *
 * Staged writes: the parts of a patch that is too large for one entry. They are stored until a write refers to them.
 *
 * A part's row: format, be32 number of ranges, then each range as be64 offset, be32 length and bytes. The remaining
 * bytes are data to append.
 *
 * The parts of a stage of chunks are 'D' rows under a new data id instead. A transaction can then replace any amount of
 * data in short iterations and with little memory, because each write only changes the data id of its node.
 *
 * Invariants:
 *   1. A stage has a row exactly while it has parts. A session has a row with its total exactly while it has stages.
 *   2. No part is empty or counted twice, so the part count is always right.
 *   3. The pieces of a chunk are joined in the order of their commands. Commands can overtake each other, as when one is
 *      refused and the client resends it after a break. So from FEATURE_PIECES on, the summary of a stage of chunks
 *      ends with the be64 sequence number of its newest command.
 */
#include "common/base/plant.h"
#include "common/wire/chunks.h"
#include "server/tree/nodes/data.h"
#include "server/tree/ops/operation.h"

#define STAGE_FORMAT      1u
#define PART_FORMAT       1u
#define PATCH_ROW_BYTES   33u /* The summary of a STAGE_PATCH lacks the last two fields. */
#define STAGE_ROW_BYTES   42u
#define ORDERED_ROW_BYTES 50u /* with the sequence number */

static const struct row_field stage_fields[] = {
    ROW_FIELD(stage, part_count, 4),   ROW_FIELD(stage, highest, 4),
    ROW_FIELD(stage, row_bytes, 8),    ROW_FIELD(stage, end, 8),
    ROW_FIELD(stage, append_bytes, 8), ROW_FIELD(stage, kind, 1),
    ROW_FIELD(stage, data_id, 8),      {0},
};

enum part_offset {
    PART_RANGE_COUNT = 1,
    PART_RANGES = 5,
    PART_RANGE_BYTES = 12, /* size of a range's offset and length */
};

/* ---- the summary of a stage ---- */

static struct row_key key_of_part(const struct stage *stage, uint32_t part)
{
    struct row_key key = key_of_pair(STAGE_ROW, stage->session, stage->id);

    key_append(&key, part, 4);
    return stage->kind == STAGE_CHUNKS ? key_of_chunk(stage->data_id, part) : key;
}

/* Loads the summary of a stage. All counts are 0 if there is no such stage. */
static void stage_load(struct tree *tree, uint64_t session, uint64_t id, struct stage *out)
{
    const struct buffer *row = row_read(tree, key_of_pair(STAGE_ROW, session, id));

    *out = (struct stage){.session = session, .id = id};
    if (row != NULL) {
        CHECK((row->len == PATCH_ROW_BYTES || row->len == STAGE_ROW_BYTES ||
               row->len == ORDERED_ROW_BYTES) &&
              row->data[0] == STAGE_FORMAT);
        fields_decode(stage_fields, row->data + 1, row->len - 1, out);
        CHECK(out->part_count > 0 && out->part_count - 1 <= out->highest);
    }
}

enum err stage_find(const struct apply *apply, uint64_t id, uint32_t part_count, struct stage *out)
{
    *out = (struct stage){0};
    if (id == 0) {
        return ERR_OK;
    }
    stage_load(apply->tree, apply->session, id, out);
    if (out->kind == STAGE_CHUNKS) {
        /* `end` differs from the sum of the lengths if an earlier chunk is short. */
        if (out->end != out->append_bytes || node_data_is_inline(out->end)) {
            return ERR_STAGE_LOST;
        }
        out->end = 0; /* The chunks count as appended bytes. */
    }
    return out->part_count == part_count && out->highest == part_count - 1 ? ERR_OK
                                                                           : ERR_STAGE_LOST;
}

/* Returns the sequence number of invariant 3, or 0 if the stage has none. */
static uint64_t newest_sequence(struct tree *tree, const struct stage *stage)
{
    const struct buffer *row = row_read(tree, key_of_pair(STAGE_ROW, stage->session, stage->id));

    return row != NULL && row->len == ORDERED_ROW_BYTES ? get_be64(row->data + STAGE_ROW_BYTES) : 0;
}

static void stage_store(struct tree *tree, const struct stage *stage, uint64_t sequence)
{
    uint8_t row[ORDERED_ROW_BYTES] = {STAGE_FORMAT};
    size_t len = stage->kind == STAGE_PATCH ? PATCH_ROW_BYTES : STAGE_ROW_BYTES;

    fields_encode(stage_fields, stage, row + 1);
    if (stage->kind == STAGE_CHUNKS && tree->feature_level >= FEATURE_PIECES) {
        put_be64(row + len, MAX(sequence, newest_sequence(tree, stage)));
        len = ORDERED_ROW_BYTES;
    }
    row_put(tree, key_of_pair(STAGE_ROW, stage->session, stage->id), row, len);
}

/* Loads a stage that is to get another part. Fails with ERR_INVALID if it has parts of another kind. */
static enum err stage_open(const struct apply *apply, uint64_t id, enum stage_kind kind,
                           struct stage *out)
{
    stage_load(apply->tree, apply->session, id, out);
    if (out->part_count != 0 && out->kind != kind) {
        return ERR_INVALID;
    }
    out->kind = kind;
    return ERR_OK;
}

/* Converts a charge of this stage back to bytes. */
static struct tree_staged staged_of(const struct stage *stage, uint64_t charge)
{
    return stage->kind == STAGE_CHUNKS
               ? (struct tree_staged){.chunk_bytes = charge * STAGED_CHUNK_DIVISOR}
               : (struct tree_staged){.part_bytes = charge};
}

/* Stores a part and the stage's new summary, in which the caller has counted the part. `charge` counts toward
 * STAGED_BYTES_MAX. Fails with ERR_LIMIT. */
static enum err stage_add(const struct apply *apply, struct stage *stage, uint32_t number,
                          struct node_name row, uint64_t charge)
{
    struct tree *tree = apply->tree;
    uint64_t staged = row_number(tree, key_of(STAGE_ROW, stage->session));

    if (charge > STAGED_BYTES_MAX - staged) {
        return ERR_LIMIT;
    }
    if (stage->kind == STAGE_CHUNKS && stage->row_bytes == 0) {
        stage->data_id = tree->next_ino++;
    }
    stage->highest = MAX(stage->highest, number);
    stage->row_bytes += charge;
    tree->staged.part_bytes += staged_of(stage, charge).part_bytes;
    tree->staged.chunk_bytes += staged_of(stage, charge).chunk_bytes;
    row_put(tree, key_of_part(stage, number), row.bytes, row.len);
    stage_store(tree, stage, apply->out->sequence);
    row_put_count(tree, key_of(STAGE_ROW, stage->session), staged + charge);
    return ERR_OK;
}

static bool has_part(struct tree *tree, const struct stage *stage, uint32_t number)
{
    return stage->part_count != 0 && number <= stage->highest &&
           row_get(tree, key_of_part(stage, number), &tree->scratch.large);
}

/* ---- parts ---- */

/* Encodes the row of a part into tree->scratch.part and updates the stage's totals. */
static void part_encode(struct tree *tree, const Wire__StageOp *op, struct stage *stage)
{
    struct buffer *row = &tree->scratch.part;
    uint32_t count = 0;

    buffer_clear(row);
    append_number(row, PART_FORMAT, 1);
    append_number(row, 0, 4);
    for (size_t i = 0; i < op->n_ranges; i++) {
        const Wire__Range *range = op->ranges[i];
        uint64_t end = range->offset + range->data.len;
        if (range->data.len == 0) {
            continue; /* skip empty ranges, as an unstaged patch does */
        }
        count++;
        append_number(row, range->offset, 8);
        append_number(row, (uint32_t)range->data.len, 4);
        append(row, range->data.data, range->data.len);
        stage->end = MAX(stage->end, end);
    }
    put_be32(row->data + PART_RANGE_COUNT, count);
    append(row, op->append.data, op->append.len);
    stage->append_bytes += op->append.len;
    if (op->n_changes != 0) {
        Wire__MultiOp *changes =
            WIRE(MultiOp, multi_op, .parts = op->changes, .n_parts = op->n_changes);
        size_t before = row->len;
        CHECK(wire_pack(&changes->base, row) == ERR_OK);
        stage->append_bytes += row->len - before;
    }
}

/* Runs the checks that do not depend on the tree. */
static enum err check_part(const Wire__StageOp *op)
{
    uint64_t bytes = op->append.len;

    if (op->part >= STAGE_PARTS_MAX) {
        return ERR_LIMIT;
    }
    for (size_t i = 0; i < op->n_ranges; i++) {
        const Wire__Range *range = op->ranges[i];
        if (range->data.len != 0 && (range->data.len > FILE_BYTES_LIMIT ||
                                     range->offset > FILE_BYTES_LIMIT - range->data.len)) {
            return ERR_FILE_TOO_BIG;
        }
        bytes += range->data.len;
    }
    return bytes == 0 && op->n_changes == 0 ? ERR_INVALID : ERR_OK;
}

static enum err add_part(struct apply *apply, const Wire__StageOp *op)
{
    struct tree *tree = apply->tree;
    const struct buffer *row = &tree->scratch.part;
    struct stage stage;
    enum err err = check_part(op);

    if (err == ERR_OK) {
        err =
            stage_open(apply, op->stage, op->n_changes != 0 ? STAGE_CHANGES : STAGE_PATCH, &stage);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (has_part(tree, &stage, op->part)) {
        return ERR_EXISTS;
    }
    part_encode(tree, op, &stage);
    stage.part_count++;
    return stage_add(apply, &stage, op->part, name_of(row->data, row->len),
                     row->len + STAGE_PART_BYTES);
}

/* ---- chunks ---- */

bool chunk_is_valid(const void *message)
{
    const Wire__ChunkOp *op = message;

    return op->stage != 0 && op->number < FILE_BYTES_LIMIT / DATA_CHUNK_BYTES &&
           op->data.len <= DATA_CHUNK_BYTES &&
           (op->from != NULL ? op->data.len == 0 && past_address_is_valid(op->from)
                             : op->data.len != 0);
}

/* Reads the chunk of op->from into tree->scratch.part. Fails with ERR_INVALID if the node has no such chunk. */
static enum err read_chunk(struct apply *apply, const Wire__ChunkOp *op, struct node_name *out)
{
    struct buffer *bytes = &apply->tree->scratch.part;
    uint64_t at = (uint64_t)op->number * DATA_CHUNK_BYTES;
    const struct node *from = NULL;
    enum err err = write_find_source(apply, op->from, &from);

    if (err != ERR_OK) {
        return err;
    }
    if (at >= from->attr.data_bytes) {
        return ERR_INVALID;
    }
    buffer_clear(bytes);
    CHECK(data_read(apply->tree, from, at, MIN(from->attr.data_bytes - at, DATA_CHUNK_BYTES),
                    bytes) == ERR_OK);
    *out = name_of(bytes->data, bytes->len);
    return ERR_OK;
}

/* Appends a piece to the chunk that has_part has loaded. Fails with ERR_EXISTS if the chunk has no room for it, and
 * with ERR_STAGE_LOST if the piece was overtaken. */
static enum err extend_chunk(const struct apply *apply, const struct stage *stage,
                             const Wire__ChunkOp *op, struct node_name *out)
{
    struct tree *tree = apply->tree;
    struct buffer *row = &tree->scratch.large;

    if (tree->feature_level < FEATURE_PIECES || op->from != NULL ||
        op->data.len > DATA_CHUNK_BYTES - row->len) {
        return ERR_EXISTS;
    }
    if (PLANT(PIECE_OVERTAKEN, false, apply->out->sequence < newest_sequence(tree, stage))) {
        return ERR_STAGE_LOST;
    }
    append(row, op->data.data, op->data.len);
    *out = name_of(row->data, row->len);
    return ERR_OK;
}

enum err tree_stage_chunk(struct apply *apply, const void *message)
{
    const Wire__ChunkOp *op = message;
    struct node_name row = name_from_wire(op->data);
    struct stage stage;
    enum err err = stage_open(apply, op->stage, STAGE_CHUNKS, &stage);
    bool is_new = err == ERR_OK && !has_part(apply->tree, &stage, op->number);

    if (err == ERR_OK && !is_new) {
        err = extend_chunk(apply, &stage, op, &row);
    } else if (err == ERR_OK && op->from != NULL) {
        err = read_chunk(apply, op, &row);
    }
    if (err != ERR_OK) {
        return err;
    }
    uint64_t added = is_new ? row.len : op->data.len;
    stage.end = MAX(stage.end, (uint64_t)op->number * DATA_CHUNK_BYTES + row.len);
    stage.append_bytes += added;
    stage.part_count += is_new ? 1 : 0;
    return stage_add(apply, &stage, op->number, row,
                     added / STAGED_CHUNK_DIVISOR + (is_new ? STAGE_PART_BYTES : 0));
}

/* ---- reading parts ---- */

/* Loads a part into tree->scratch.part and returns the range of file offsets that the part covers. If `patch` is not
 * NULL, also writes the part's data to the patch. */
static struct stage_part part_load(struct tree *tree, const struct stage *stage, uint32_t number,
                                   uint64_t append_at, struct data_patch *patch)
{
    struct buffer *row = &tree->scratch.part;
    struct stage_part part = {.from = UINT64_MAX, .append_at = append_at};
    size_t at = PART_RANGES;

    CHECK(row_get(tree, key_of_part(stage, number), row));
    CHECK(row->len > PART_RANGES && row->data[0] == PART_FORMAT);
    for (uint32_t left = get_be32(row->data + PART_RANGE_COUNT); left > 0; left--) {
        CHECK_OP(row->len - at, >=, PART_RANGE_BYTES);
        uint64_t from = get_be64(row->data + at);
        size_t len = get_be32(row->data + at + 8);
        at += PART_RANGE_BYTES + len;
        CHECK_OP(at, <=, row->len);
        part.from = MIN(part.from, from);
        part.to = MAX(part.to, from + len);
        part.chunks |= chunks_of(from, from + len);
        if (patch != NULL) {
            data_patch_write(patch, from, row->data + at - len, len);
        }
    }
    if (patch != NULL) {
        data_patch_write(patch, append_at, row->data + at, row->len - at);
    }
    part.append_to = append_at + (row->len - at);
    return part;
}

uint32_t stage_scan(struct tree *tree, const struct stage *stage, struct stage_part *parts,
                    uint32_t known, uint64_t append_at, size_t bytes)
{
    for (size_t loaded = 0; known < stage->part_count && loaded < bytes; known++) {
        append_at = known != 0 ? parts[known - 1].append_to : append_at;
        parts[known] = part_load(tree, stage, known, append_at, NULL);
        loaded += tree->scratch.part.len + STAGE_PART_BYTES;
    }
    return known;
}

void stage_patch(const struct stage *stage, struct data_patch *patch,
                 const struct stage_part *parts)
{
    for (uint32_t i = 0; i < stage->part_count; i++) {
        if (data_patch_overlaps(patch, parts[i].from, parts[i].to) ||
            data_patch_overlaps(patch, parts[i].append_at, parts[i].append_to)) {
            part_load(patch->tree, stage, i, parts[i].append_at, patch);
        }
    }
}

struct node_name stage_bytes(struct tree *tree, const struct stage *stage, uint32_t number)
{
    size_t len = (size_t)part_load(tree, stage, number, /* append_at */ 0, NULL).append_to;

    return name_of(tree->scratch.part.data + tree->scratch.part.len - len, len);
}

/* ---- removal ---- */

static void uncount(struct tree *tree, const struct stage *stage)
{
    const struct tree_staged gone = staged_of(stage, stage->row_bytes);

    tree->staged.part_bytes -= MIN(tree->staged.part_bytes, gone.part_bytes);
    tree->staged.chunk_bytes -= MIN(tree->staged.chunk_bytes, gone.chunk_bytes);
}

/* Removes the rows of one stage. */
static void remove_stage(struct tree *tree, const struct stage *stage)
{
    struct row_key key = key_of_pair(STAGE_ROW, stage->session, stage->id);

    uncount(tree, stage);
    if (stage->highest != stage->part_count - 1 && stage->kind != STAGE_CHUNKS) {
        row_remove_prefix(tree, key);
        return;
    }
    /* Remove the keys directly, because a scan would read all the data again. */
    row_remove(tree, key);
    for (uint32_t i = 0; i <= stage->highest; i++) {
        row_remove(tree, key_of_part(stage, i));
    }
}

void stage_drop(struct tree *tree, const struct stage *stage)
{
    if (stage->part_count != 0) {
        remove_stage(tree, stage);
        row_add_count(tree, key_of(STAGE_ROW, stage->session), -(int64_t)stage->row_bytes);
    }
}

void stage_drop_used(struct tree *tree, const struct stage *stage)
{
    if (stage->kind != STAGE_CHUNKS) {
        stage_drop(tree, stage);
        return;
    }
    uncount(tree, stage);
    row_remove(tree, key_of_pair(STAGE_ROW, stage->session, stage->id));
    row_add_count(tree, key_of(STAGE_ROW, stage->session), -(int64_t)stage->row_bytes);
}

/* Returns the id of the session's next stage after `id`, or 0 if there is none. */
static uint64_t next_stage(struct tree *tree, uint64_t session, uint64_t id)
{
    struct buffer *ids = &tree->scratch.value;

    if (id == UINT64_MAX) {
        return 0;
    }
    row_scan_numbers(tree, key_of_pair(STAGE_ROW, session, id + 1), 1, ids);
    return ids->len != 0 ? get_be64(ids->data) : 0;
}

bool tree_stages_drop(struct tree *tree, uint64_t session)
{
    uint64_t staged = row_number(tree, key_of(STAGE_ROW, session));
    size_t parts_max = tree->feature_level >= FEATURE_RESTORES ? ENDING_STAGE_PARTS_MAX : SIZE_MAX;
    size_t parts = 0;
    struct stage stage = {.id = 0};

    if (staged == 0) {
        return false;
    }
    row_remove(tree, key_of(STAGE_ROW, session));
    for (; staged != 0 && parts < parts_max; parts += stage.part_count) {
        stage_load(tree, session, next_stage(tree, session, stage.id), &stage);
        CHECK(stage.part_count != 0 && stage.row_bytes <= staged);
        remove_stage(tree, &stage);
        staged -= stage.row_bytes;
    }
    if (staged != 0) {
        row_put_number(tree, key_of(STAGE_ROW, session), staged);
    }
    return staged != 0;
}

struct tree_staged tree_staged(const struct tree *tree)
{
    return tree->staged;
}

bool stage_is_valid(const void *message)
{
    const Wire__StageOp *op = message;
    bool has_patch = op->n_ranges != 0 || op->append.len != 0;

    return op->n_ranges <= PATCH_RANGES_MAX && has_patch + (op->n_changes != 0) + op->drop <= 1 &&
           !(op->drop && op->part != 0);
}

enum err tree_stage(struct apply *apply, const void *message)
{
    const Wire__StageOp *op = message;
    struct stage stage;

    if (op->stage == 0) {
        return ERR_INVALID;
    }
    if (!op->drop) {
        return add_part(apply, op);
    }
    stage_load(apply->tree, apply->session, op->stage, &stage);
    stage_drop(apply->tree, &stage);
    return ERR_OK;
}

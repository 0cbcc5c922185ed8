/* SPDX-License-Identifier: Apache-2.0
 *
 * Uploaded writes: the parts of a patch that is too large for one entry. They are stored until a write refers to them.
 *
 * A part's row: format, be32 number of ranges, then each range as be64 offset, be32 length and bytes. The remaining
 * bytes are data to append.
 *
 * The parts of an upload of chunks are 'D' rows under a new data id instead. A transaction can then replace any amount of
 * data in short iterations and with little memory, because each write only changes the data id of its node.
 *
 * Invariants:
 *   1. An upload has a row exactly while it has parts. A session has a row with its total exactly while it has uploads.
 *   2. No part is empty or counted twice, so the part count is always right.
 *   3. The pieces of a chunk are joined in the order of their commands. Commands can overtake each other, as when one is
 *      refused and the client resends it after a break. So from FEATURE_PIECES on, the summary of an upload of chunks
 *      ends with the be64 sequence number of its newest command.
 */
#include "common/base/plant.h"
#include "common/wire/chunks.h"
#include "server/tree/nodes/data.h"
#include "server/tree/ops/operation.h"

#define UPLOAD_FORMAT     1u
#define PART_FORMAT       1u
#define PATCH_ROW_BYTES   33u /* The summary of a UPLOAD_PATCH lacks the last two fields. */
#define UPLOAD_ROW_BYTES  42u
#define ORDERED_ROW_BYTES 50u /* with the sequence number */

static const struct row_field upload_fields[] = {
    ROW_FIELD(upload, part_count, 4),   ROW_FIELD(upload, highest, 4),
    ROW_FIELD(upload, row_bytes, 8),    ROW_FIELD(upload, end, 8),
    ROW_FIELD(upload, append_bytes, 8), ROW_FIELD(upload, kind, 1),
    ROW_FIELD(upload, data_id, 8),      {0},
};

enum part_offset {
    PART_RANGE_COUNT = 1,
    PART_RANGES = 5,
    PART_RANGE_BYTES = 12, /* size of a range's offset and length */
};

/* ---- the summary of an upload ---- */

static struct row_key key_of_part(const struct upload *upload, uint32_t part)
{
    struct row_key key = key_of_pair(UPLOAD_ROW, upload->session, upload->id);

    key_append(&key, part, 4);
    return upload->kind == UPLOAD_CHUNKS ? key_of_chunk(upload->data_id, part) : key;
}

/* Loads the summary of an upload. All counts are 0 if there is no such upload. */
static void upload_load(struct tree *tree, uint64_t session, uint64_t id, struct upload *out)
{
    const struct buffer *row = row_read(tree, key_of_pair(UPLOAD_ROW, session, id));

    *out = (struct upload){.session = session, .id = id};
    if (row != NULL) {
        CHECK((row->len == PATCH_ROW_BYTES || row->len == UPLOAD_ROW_BYTES ||
               row->len == ORDERED_ROW_BYTES) &&
              row->data[0] == UPLOAD_FORMAT);
        fields_decode(upload_fields, row->data + 1, row->len - 1, out);
        CHECK(out->part_count > 0 && out->part_count - 1 <= out->highest);
    }
}

enum err upload_find(const struct apply *apply, uint64_t id, uint32_t part_count,
                     struct upload *out)
{
    *out = (struct upload){0};
    if (id == 0) {
        return ERR_OK;
    }
    upload_load(apply->tree, apply->session, id, out);
    if (out->kind == UPLOAD_CHUNKS) {
        /* `end` differs from the sum of the lengths if an earlier chunk is short. */
        if (out->end != out->append_bytes || node_data_is_inline(out->end)) {
            return ERR_STAGE_LOST;
        }
        out->end = 0; /* The chunks count as appended bytes. */
    }
    return out->part_count == part_count && out->highest == part_count - 1 ? ERR_OK
                                                                           : ERR_STAGE_LOST;
}

/* Returns the sequence number of invariant 3, or 0 if the upload has none. */
static uint64_t newest_sequence(struct tree *tree, const struct upload *upload)
{
    const struct buffer *row = row_read(tree, key_of_pair(UPLOAD_ROW, upload->session, upload->id));

    return row != NULL && row->len == ORDERED_ROW_BYTES ? get_be64(row->data + UPLOAD_ROW_BYTES)
                                                        : 0;
}

static void upload_store(struct tree *tree, const struct upload *upload, uint64_t sequence)
{
    uint8_t row[ORDERED_ROW_BYTES] = {UPLOAD_FORMAT};
    size_t len = upload->kind == UPLOAD_PATCH ? PATCH_ROW_BYTES : UPLOAD_ROW_BYTES;

    fields_encode(upload_fields, upload, row + 1);
    if (upload->kind == UPLOAD_CHUNKS && tree->feature_level >= FEATURE_PIECES) {
        put_be64(row + len, MAX(sequence, newest_sequence(tree, upload)));
        len = ORDERED_ROW_BYTES;
    }
    row_put(tree, key_of_pair(UPLOAD_ROW, upload->session, upload->id), row, len);
}

/* Loads an upload that is to get another part. Fails with ERR_INVALID if it has parts of another kind. */
static enum err upload_open(const struct apply *apply, uint64_t id, enum upload_kind kind,
                            struct upload *out)
{
    upload_load(apply->tree, apply->session, id, out);
    if (out->part_count != 0 && out->kind != kind) {
        return ERR_INVALID;
    }
    out->kind = kind;
    return ERR_OK;
}

/* Converts a charge of this upload back to bytes. */
static struct tree_uploaded uploaded_of(const struct upload *upload, uint64_t charge)
{
    return upload->kind == UPLOAD_CHUNKS
               ? (struct tree_uploaded){.chunk_bytes = charge * UPLOADED_CHUNK_DIVISOR}
               : (struct tree_uploaded){.part_bytes = charge};
}

/* Stores a part and the upload's new summary, in which the caller has counted the part. `charge` counts toward
 * UPLOADED_BYTES_MAX. Fails with ERR_UPLOADS_FULL. */
static enum err upload_add(const struct apply *apply, struct upload *upload, uint32_t number,
                           struct node_name row, uint64_t charge)
{
    struct tree *tree = apply->tree;
    uint64_t uploaded = row_number(tree, key_of(UPLOAD_ROW, upload->session));

    if (charge > UPLOADED_BYTES_MAX - uploaded) {
        return ERR_UPLOADS_FULL;
    }
    if (upload->kind == UPLOAD_CHUNKS && upload->row_bytes == 0) {
        upload->data_id = tree->next_ino++;
    }
    upload->highest = MAX(upload->highest, number);
    upload->row_bytes += charge;
    tree->uploaded.part_bytes += uploaded_of(upload, charge).part_bytes;
    tree->uploaded.chunk_bytes += uploaded_of(upload, charge).chunk_bytes;
    row_put(tree, key_of_part(upload, number), row.bytes, row.len);
    upload_store(tree, upload, apply->out->sequence);
    row_put_count(tree, key_of(UPLOAD_ROW, upload->session), uploaded + charge);
    return ERR_OK;
}

static bool has_part(struct tree *tree, const struct upload *upload, uint32_t number)
{
    return upload->part_count != 0 && number <= upload->highest &&
           row_get(tree, key_of_part(upload, number), &tree->scratch.large);
}

/* ---- parts ---- */

/* Encodes the row of a part into tree->scratch.part and updates the upload's totals. */
static void part_encode(struct tree *tree, const Wire__UploadOp *op, struct upload *upload)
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
        upload->end = MAX(upload->end, end);
    }
    put_be32(row->data + PART_RANGE_COUNT, count);
    append(row, op->append.data, op->append.len);
    upload->append_bytes += op->append.len;
    if (op->n_changes != 0) {
        Wire__MultiOp *changes =
            WIRE(MultiOp, multi_op, .parts = op->changes, .n_parts = op->n_changes);
        size_t before = row->len;
        CHECK(wire_pack(&changes->base, row) == ERR_OK);
        upload->append_bytes += row->len - before;
    }
}

/* Runs the checks that do not depend on the tree. */
static enum err check_part(const Wire__UploadOp *op)
{
    uint64_t bytes = op->append.len;

    if (op->part >= UPLOAD_PARTS_MAX) {
        return ERR_PARTS_FULL;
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

static enum err add_part(struct apply *apply, const Wire__UploadOp *op)
{
    struct tree *tree = apply->tree;
    const struct buffer *row = &tree->scratch.part;
    struct upload upload;
    enum err err = check_part(op);

    if (err == ERR_OK) {
        err = upload_open(apply, op->upload, op->n_changes != 0 ? UPLOAD_CHANGES : UPLOAD_PATCH,
                          &upload);
    }
    if (err != ERR_OK) {
        return err;
    }
    if (has_part(tree, &upload, op->part)) {
        return ERR_EXISTS;
    }
    part_encode(tree, op, &upload);
    upload.part_count++;
    return upload_add(apply, &upload, op->part, name_of(row->data, row->len),
                      row->len + UPLOAD_PART_BYTES);
}

/* ---- chunks ---- */

bool chunk_is_valid(const void *message)
{
    const Wire__ChunkOp *op = message;

    return op->upload != 0 && op->number < FILE_BYTES_LIMIT / DATA_CHUNK_BYTES &&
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
static enum err extend_chunk(const struct apply *apply, const struct upload *upload,
                             const Wire__ChunkOp *op, struct node_name *out)
{
    struct tree *tree = apply->tree;
    struct buffer *row = &tree->scratch.large;

    if (tree->feature_level < FEATURE_PIECES || op->from != NULL ||
        op->data.len > DATA_CHUNK_BYTES - row->len) {
        return ERR_EXISTS;
    }
    if (PLANT(PIECE_OVERTAKEN, false, apply->out->sequence < newest_sequence(tree, upload))) {
        return ERR_STAGE_LOST;
    }
    append(row, op->data.data, op->data.len);
    *out = name_of(row->data, row->len);
    return ERR_OK;
}

enum err tree_upload_chunk(struct apply *apply, const void *message)
{
    const Wire__ChunkOp *op = message;
    struct node_name row = name_from_wire(op->data);
    struct upload upload;
    enum err err = upload_open(apply, op->upload, UPLOAD_CHUNKS, &upload);
    bool is_new = err == ERR_OK && !has_part(apply->tree, &upload, op->number);

    if (err == ERR_OK && !is_new) {
        err = extend_chunk(apply, &upload, op, &row);
    } else if (err == ERR_OK && op->from != NULL) {
        err = read_chunk(apply, op, &row);
    }
    if (err != ERR_OK) {
        return err;
    }
    uint64_t added = is_new ? row.len : op->data.len;
    upload.end = MAX(upload.end, (uint64_t)op->number * DATA_CHUNK_BYTES + row.len);
    upload.append_bytes += added;
    upload.part_count += is_new ? 1 : 0;
    return upload_add(apply, &upload, op->number, row,
                      added / UPLOADED_CHUNK_DIVISOR + (is_new ? UPLOAD_PART_BYTES : 0));
}

/* ---- reading parts ---- */

/* Loads a part into tree->scratch.part and returns the range of file offsets that the part covers. If `patch` is not
 * NULL, also writes the part's data to the patch. */
static struct upload_part part_load(struct tree *tree, const struct upload *upload, uint32_t number,
                                    uint64_t append_at, struct data_patch *patch)
{
    struct buffer *row = &tree->scratch.part;
    struct upload_part part = {.from = UINT64_MAX, .append_at = append_at};
    size_t at = PART_RANGES;

    CHECK(row_get(tree, key_of_part(upload, number), row));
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

uint32_t upload_scan(struct tree *tree, const struct upload *upload, struct upload_part *parts,
                     uint32_t known, uint64_t append_at, size_t bytes)
{
    for (size_t loaded = 0; known < upload->part_count && loaded < bytes; known++) {
        append_at = known != 0 ? parts[known - 1].append_to : append_at;
        parts[known] = part_load(tree, upload, known, append_at, NULL);
        loaded += tree->scratch.part.len + UPLOAD_PART_BYTES;
    }
    return known;
}

void upload_patch(const struct upload *upload, struct data_patch *patch,
                  const struct upload_part *parts)
{
    for (uint32_t i = 0; i < upload->part_count; i++) {
        if (data_patch_overlaps(patch, parts[i].from, parts[i].to) ||
            data_patch_overlaps(patch, parts[i].append_at, parts[i].append_to)) {
            part_load(patch->tree, upload, i, parts[i].append_at, patch);
        }
    }
}

struct node_name upload_bytes(struct tree *tree, const struct upload *upload, uint32_t number)
{
    size_t len = (size_t)part_load(tree, upload, number, /* append_at */ 0, NULL).append_to;

    return name_of(tree->scratch.part.data + tree->scratch.part.len - len, len);
}

/* ---- removal ---- */

static void uncount(struct tree *tree, const struct upload *upload)
{
    const struct tree_uploaded gone = uploaded_of(upload, upload->row_bytes);

    tree->uploaded.part_bytes -= MIN(tree->uploaded.part_bytes, gone.part_bytes);
    tree->uploaded.chunk_bytes -= MIN(tree->uploaded.chunk_bytes, gone.chunk_bytes);
}

/* Removes the rows of one upload. */
static void remove_upload(struct tree *tree, const struct upload *upload)
{
    struct row_key key = key_of_pair(UPLOAD_ROW, upload->session, upload->id);

    uncount(tree, upload);
    if (upload->highest != upload->part_count - 1 && upload->kind != UPLOAD_CHUNKS) {
        row_remove_prefix(tree, key);
        return;
    }
    /* Remove the keys directly, because a scan would read all the data again. */
    row_remove(tree, key);
    for (uint32_t i = 0; i <= upload->highest; i++) {
        row_remove(tree, key_of_part(upload, i));
    }
}

void upload_drop(struct tree *tree, const struct upload *upload)
{
    if (upload->part_count != 0) {
        remove_upload(tree, upload);
        row_add_count(tree, key_of(UPLOAD_ROW, upload->session), -(int64_t)upload->row_bytes);
    }
}

void upload_drop_used(struct tree *tree, const struct upload *upload)
{
    if (upload->kind != UPLOAD_CHUNKS) {
        upload_drop(tree, upload);
        return;
    }
    uncount(tree, upload);
    row_remove(tree, key_of_pair(UPLOAD_ROW, upload->session, upload->id));
    row_add_count(tree, key_of(UPLOAD_ROW, upload->session), -(int64_t)upload->row_bytes);
}

/* Returns the id of the session's next upload after `id`, or 0 if there is none. */
static uint64_t next_upload(struct tree *tree, uint64_t session, uint64_t id)
{
    struct buffer *ids = &tree->scratch.value;

    if (id == UINT64_MAX) {
        return 0;
    }
    row_scan_numbers(tree, key_of_pair(UPLOAD_ROW, session, id + 1), 1, ids);
    return ids->len != 0 ? get_be64(ids->data) : 0;
}

bool tree_uploads_drop(struct tree *tree, uint64_t session)
{
    uint64_t uploaded = row_number(tree, key_of(UPLOAD_ROW, session));
    size_t parts_max = tree->feature_level >= FEATURE_RESTORES ? ENDING_UPLOAD_PARTS_MAX : SIZE_MAX;
    size_t parts = 0;
    struct upload upload = {.id = 0};

    if (uploaded == 0) {
        return false;
    }
    row_remove(tree, key_of(UPLOAD_ROW, session));
    for (; uploaded != 0 && parts < parts_max; parts += upload.part_count) {
        upload_load(tree, session, next_upload(tree, session, upload.id), &upload);
        CHECK(upload.part_count != 0 && upload.row_bytes <= uploaded);
        remove_upload(tree, &upload);
        uploaded -= upload.row_bytes;
    }
    if (uploaded != 0) {
        row_put_number(tree, key_of(UPLOAD_ROW, session), uploaded);
    }
    return uploaded != 0;
}

struct tree_uploaded tree_uploaded(const struct tree *tree)
{
    return tree->uploaded;
}

bool upload_is_valid(const void *message)
{
    const Wire__UploadOp *op = message;
    bool has_patch = op->n_ranges != 0 || op->append.len != 0;

    return op->n_ranges <= PATCH_RANGES_MAX && has_patch + (op->n_changes != 0) + op->drop <= 1 &&
           !(op->drop && op->part != 0);
}

enum err tree_upload(struct apply *apply, const void *message)
{
    const Wire__UploadOp *op = message;
    struct upload upload;

    if (op->upload == 0) {
        return ERR_INVALID;
    }
    if (!op->drop) {
        return add_part(apply, op);
    }
    upload_load(apply->tree, apply->session, op->upload, &upload);
    upload_drop(apply->tree, &upload);
    return ERR_OK;
}

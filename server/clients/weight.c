/* SPDX-License-Identifier: Apache-2.0
 *
 * The cost of an operation, from its fields and from the size of the files that it names. The tree may change before
 * the operation is applied. That error is small, because a client has only so much work in flight (share.c).
 */
#include "server/clients/weight.h"

#include <sys/param.h>

#include "server/base/state.h"
#include "server/ensemble/space.h"
#include "server/tree/nodes/guarded.h"
#include "server/tree/nodes/history.h"
#include "server/tree/tree_space.h"

/* Returns the size of a file, or 0 if there is none. */
static uint64_t size_at(struct replica *replica, const Wire__Address *address)
{
    static const struct tree_identity trusted = {.trusted = true};
    struct node_attr attr;

    if (address == NULL) {
        return 0;
    }
    const struct tree_address at = {.path = address->path.data,
                                    .path_len = address->path.len,
                                    .ino = address->ino,
                                    .name = address->name.data,
                                    .name_len = address->name.len};
    enum err err = tree_try_lookup(replica->tree, &at, &trusted, &attr, /* parent */ NULL);
    return err == ERR_OK ? attr.data_bytes : 0;
}

/* The effect of a write on a file. */
struct effect {
    uint64_t size;    /* of the file afterwards */
    uint64_t written; /* upper bound on the rows */
};

/* Sizes beyond the largest file are cut, because the tree refuses such a write with a better error. */
static struct effect effect_of(struct replica *replica, const Wire__WriteOp *op, uint64_t old)
{
    uint64_t copied = size_at(replica, op->from);
    uint64_t size = MAX(op->truncate ? op->truncate_bytes : old, copied);
    uint64_t touched = copied + op->append.len + DATA_CHUNK_BYTES;

    for (size_t i = 0; i < op->n_ranges; i++) {
        const Wire__Range *range = op->ranges[i];
        size = MAX(size, range->offset + range->data.len);
        touched += range->data.len + DATA_CHUNK_BYTES;
    }
    size = MIN(size, FILE_BYTES_LIMIT);
    touched += size > old ? size - old : 0;
    size += op->append.len;
    return (struct effect){.size = size, .written = MIN(size, touched)};
}

uint64_t weight_rows_of_write(struct replica *replica, const Wire__WriteOp *op)
{
    return effect_of(replica, op, size_at(replica, op->at)).written;
}

static void add_write(struct replica *replica, const Wire__WriteOp *op, struct weight *weight)
{
    struct effect effect = effect_of(replica, op, /* old */ 0);
    /* Looking up the file takes time, so a small write counts as new data while there is ample room. */
    bool is_small =
        effect.size > 0 && effect.size <= FILE_BYTES_MAX && space_room(replica) > FILE_BYTES_LIMIT;
    uint64_t old = is_small ? 0 : size_at(replica, op->at);

    effect = old != 0 ? effect_of(replica, op, old) : effect;
    /* A history keeps a copy of the old data. */
    bool may_keep = tree_has_histories(replica->tree);
    uint64_t cut = op->truncate && old > op->truncate_bytes ? old - op->truncate_bytes : 0;
    weight->written_bytes += effect.written + (may_keep ? cut : 0);

    /* Uploaded parts were counted when they arrived. Other new data needs some room, even if it replaces old data. */
    uint64_t uploaded = (uint64_t)op->upload_parts * FILE_BYTES_MAX;
    bool has_data = op->n_ranges != 0 || op->append.len != 0 || op->from != NULL;
    weight->written_bytes += uploaded != 0 ? 1 : 0;
    weight->growth_bytes += effect.size > old + uploaded ? effect.size - old - uploaded : has_data;
}

static void add_bytes(uint64_t bytes, struct weight *weight)
{
    weight->written_bytes += bytes;
    weight->growth_bytes += bytes;
}

static void add_create(struct replica *replica, const Wire__CreateOp *op, struct weight *weight)
{
    add_bytes(SPACE_NODE_BYTES + op->data.len + (op->upload == 0 ? size_at(replica, op->from) : 0),
              weight);
    if (op->content != NULL) {
        Wire__WriteOp content = *op->content;
        content.at = NULL;
        add_write(replica, &content, weight);
    }
}

static void add_part(struct replica *replica, const Wire__Part *part, struct weight *weight)
{
    if (part->body_case == WIRE__PART__BODY_WRITE) {
        add_write(replica, part->write, weight);
    } else if (part->body_case == WIRE__PART__BODY_CREATE) {
        add_create(replica, part->create, weight);
    } else if (part->body_case == WIRE__PART__BODY_CHUNK) {
        add_bytes(part->chunk->from != NULL ? DATA_CHUNK_BYTES : part->chunk->data.len, weight);
    } else if (tree_part_grows(part)) {
        add_bytes(wire__part__get_packed_size(part), weight);
    }
}

struct weight weight_of(struct replica *replica, const Wire__Op *op)
{
    struct weight weight = {.work = 1};

    if (op->body_case == WIRE__OP__BODY_MULTI) {
        weight.work = MAX(MAX(op->multi->n_parts, op->multi->part_count), 1);
        for (size_t i = 0; i < op->multi->n_parts; i++) {
            add_part(replica, op->multi->parts[i], &weight);
        }
    } else if (op->body_case == WIRE__OP__BODY_WRITE) {
        add_write(replica, op->write, &weight);
    } else if (op->body_case == WIRE__OP__BODY_CREATE) {
        add_create(replica, op->create, &weight);
    } else if (tree_op_grows(op)) {
        add_bytes(wire__op__get_packed_size(op), &weight);
    }
    weight.work += weight.written_bytes / WORK_UNIT_BYTES;
    return weight;
}

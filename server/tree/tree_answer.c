/* SPDX-License-Identifier: Apache-2.0
 *
 * Exactly-once commands: each session keeps its answers in a ring of SESSION_WINDOW rows. Also cancels commands.
 *
 * Invariants:
 *   1. A slot holds the newest sequence number that was applied or canceled for it. That number never decreases. A
 *      repeated command therefore finds its own answer or a newer one. It is never applied twice, even if its client
 *      violated the window.
 *   2. An in-order session has one slot and never resends an answer. Its replica has either sent the result when the
 *      command was first applied, or lost the connection. The slot only suppresses duplicates and refuses commands that
 *      come too early.
 *   3. A saved answer records the action, not the state of the node. Attributes, and whether a lock request still
 *      waits, are read again.
 */
#include <string.h>

#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_answer.h"
#include "server/tree/tree_lock.h"
#include "server/tree/tree_operation.h"
#include "server/tree/tree_subtree.h"

#define ANSWER_FORMAT 1u
#define SLOT_IN_ORDER 0u /* the only slot of an in-order session */

enum answer_offset {
    ANSWER_VERSION_OF_FORMAT = 0,
    ANSWER_FLAGS = 1,
    ANSWER_ERR = 2,
    ANSWER_SEQUENCE = 4,
    ANSWER_ZXID = 12,
    ANSWER_INO = 20,
    ANSWER_PARTS = 28, /* a transaction's part results; with FLAG_NOTE: the note */
};

enum part_offset {
    PART_FLAGS = 0,
    PART_ERR = 1,
    PART_INO = 3,
    PART_BYTES = 11,
};

enum answer_flag {
    FLAG_HAS_NODE = 1,
    FLAG_CREATED = 2,
    FLAG_FLOCK = 4,
    FLAG_RANGE = 8,
    FLAG_SLOTS = 16,
    FLAG_REMOVED = 32,
    FLAG_NOTE = 64,
};

/* The flag that records a lock request in each space. */
static const uint8_t lock_flags[] = {
    [LOCK_FLOCK] = FLAG_FLOCK,
    [LOCK_RANGE] = FLAG_RANGE,
    [LOCK_SLOTS] = FLAG_SLOTS,
};

static uint8_t lock_space_from_flags(uint8_t flags)
{
    for (unsigned space = LOCK_FLOCK; space <= LOCK_SLOTS; space++) {
        if ((flags & lock_flags[space]) != 0) {
            return (uint8_t)space;
        }
    }
    return 0;
}

/* Decodes the results of a transaction's parts, from offset ANSWER_PARTS on. */
static void decode_parts(struct tree *tree, const struct buffer *row, struct saved_answer *out)
{
    size_t bytes = row->len - ANSWER_PARTS;

    CHECK_OP(bytes % PART_BYTES, ==, 0);
    out->part_count = bytes / PART_BYTES;
    out->parts = out->part_count != 0 ? tree_parts_reserve(tree, out->part_count) : NULL;
    for (size_t i = 0; i < out->part_count; i++) {
        const uint8_t *part = row->data + ANSWER_PARTS + i * PART_BYTES;
        out->parts[i] = (struct tree_part){
            .err = (enum err)get_be16(part + PART_ERR),
            .ino = get_be64(part + PART_INO),
            .has_attr = (part[PART_FLAGS] & FLAG_HAS_NODE) != 0,
            .created = (part[PART_FLAGS] & FLAG_CREATED) != 0,
        };
        /* Only a removal leaves a successful part without a node. */
        out->parts[i].removed =
            out->parts[i].err == ERR_OK && out->parts[i].ino != 0 && !out->parts[i].has_attr;
    }
}

/* Decodes the answer in a slot. False: the slot is empty. */
static bool decode(struct tree *tree, const struct row_key *key, struct saved_answer *out)
{
    const uint8_t *row = NULL;

    if (!row_get(tree, key, &tree->scratch.value)) {
        return false;
    }
    row = tree->scratch.value.data;
    CHECK_OP(tree->scratch.value.len, >=, ANSWER_PARTS);
    CHECK_OP(row[ANSWER_VERSION_OF_FORMAT], ==, ANSWER_FORMAT);
    *out = (struct saved_answer){
        .sequence = get_be64(row + ANSWER_SEQUENCE),
        .err = (enum err)get_be16(row + ANSWER_ERR),
        .zxid = get_be64(row + ANSWER_ZXID),
        .ino = get_be64(row + ANSWER_INO),
        .has_node = (row[ANSWER_FLAGS] & FLAG_HAS_NODE) != 0,
        .created = (row[ANSWER_FLAGS] & FLAG_CREATED) != 0,
        .removed = (row[ANSWER_FLAGS] & FLAG_REMOVED) != 0,
        .lock_space = lock_space_from_flags(row[ANSWER_FLAGS]),
    };
    return true;
}

enum err tree_answer_find(struct tree *tree, uint64_t session, uint64_t sequence,
                          struct saved_answer *out, bool *out_found)
{
    struct row_key key = key_of_answer(session, sequence);

    *out_found = false;
    if (!decode(tree, &key, out)) {
        return ERR_OK;
    }
    if (out->sequence > sequence) {
        return ERR_ANSWER_LOST;
    }
    *out_found = out->sequence == sequence;
    if (*out_found && (tree->scratch.value.data[ANSWER_FLAGS] & FLAG_NOTE) != 0) {
        out->note = tree_event_name(
            tree, (struct node_name){.len = tree->scratch.value.len - ANSWER_PARTS,
                                     .bytes = tree->scratch.value.data + ANSWER_PARTS});
    } else if (*out_found) {
        decode_parts(tree, &tree->scratch.value, out);
    }
    return ERR_OK;
}

enum err tree_answer_find_in_order(struct tree *tree, uint64_t session, uint64_t sequence,
                                   struct saved_answer *out, bool *out_found)
{
    struct row_key key = key_of_answer(session, SLOT_IN_ORDER);
    uint64_t newest = 0;

    *out_found = false;
    if (decode(tree, &key, out)) {
        newest = out->sequence;
    }
    out->in_order = true;
    if (newest > sequence) {
        return ERR_ANSWER_LOST;
    }
    *out_found = newest == sequence;
    return sequence > newest + 1 ? ERR_OUT_OF_ORDER : ERR_OK;
}

void tree_answer_restart(struct tree *tree, uint64_t session)
{
    struct row_key key = key_of_answer(session, SLOT_IN_ORDER);

    row_remove(tree, &key);
}

static uint8_t flags_of(bool has_node, bool created)
{
    return (uint8_t)((has_node ? FLAG_HAS_NODE : 0) | (created ? FLAG_CREATED : 0));
}

void tree_answer_save(struct tree *tree, uint64_t session, const struct saved_answer *saved)
{
    struct row_key key = key_of_answer(session, saved->in_order ? SLOT_IN_ORDER : saved->sequence);
    size_t part_count = saved->in_order ? 0 : saved->part_count;
    size_t len = ANSWER_PARTS + part_count * PART_BYTES + saved->note.len;
    uint8_t *row = NULL;

    buffer_clear(&tree->scratch.value);
    row = buffer_reserve(&tree->scratch.value, len);
    CHECK(row != NULL);
    row[ANSWER_VERSION_OF_FORMAT] = ANSWER_FORMAT;
    row[ANSWER_FLAGS] = flags_of(saved->has_node, saved->created) | lock_flags[saved->lock_space];
    row[ANSWER_FLAGS] |= saved->removed ? FLAG_REMOVED : 0;
    put_be16(row + ANSWER_ERR, (uint16_t)saved->err);
    put_be64(row + ANSWER_SEQUENCE, saved->sequence);
    put_be64(row + ANSWER_ZXID, saved->zxid);
    put_be64(row + ANSWER_INO, saved->ino);
    for (size_t i = 0; i < part_count; i++) {
        const struct tree_part *part = &saved->parts[i];
        uint8_t *at = row + ANSWER_PARTS + i * PART_BYTES;
        at[PART_FLAGS] = flags_of(part->has_attr, part->created);
        put_be16(at + PART_ERR, (uint16_t)part->err);
        put_be64(at + PART_INO, part->ino);
    }
    if (saved->note.len != 0) {
        row[ANSWER_FLAGS] |= FLAG_NOTE;
        memcpy(row + ANSWER_PARTS, saved->note.bytes, saved->note.len);
    }
    row_put(tree, &key, row, len);
}

static bool gather_key(void *arg, const uint8_t *key, size_t key_len, const uint8_t *value,
                       size_t value_len)
{
    (void)value;
    (void)value_len;
    CHECK_OP(key_len, ==, 11);
    CHECK(buffer_append_be64(arg, get_be16(key + 9)) == ERR_OK);
    return true;
}

void tree_answers_drop(struct tree *tree, uint64_t session)
{
    struct row_key key = key_of_answer(session, 0);

    buffer_clear(&tree->scratch.list);
    row_scan(tree, &key, 9, gather_key, &tree->scratch.list);
    for (size_t i = 0; i < tree->scratch.list.len; i += 8) {
        key = key_of_answer(session, get_be64(tree->scratch.list.data + i));
        row_remove(tree, &key);
    }
}

/* Loads the node, preferably by the name that the entry `zxid` gave it. */
static bool load_now(struct tree *tree, uint64_t ino, uint64_t zxid, struct node *out)
{
    return link_load_made(tree, ino, zxid, out) || node_load(tree, ino, out);
}

/* Fills in the results of the parts, with the current attributes of their nodes. */
static void fill_in_parts(struct apply *apply, const struct saved_answer *saved)
{
    struct place *at = &apply->tree->scratch.at;

    for (size_t i = 0; i < saved->part_count; i++) {
        struct tree_part *part = &saved->parts[i];
        part->has_attr = part->has_attr && load_now(apply->tree, part->ino, saved->zxid, at->node);
        if (part->has_attr) {
            part->attr = at->node->attr;
        }
        if (part->has_attr && part->created &&
            link_load_made(apply->tree, part->ino, saved->zxid, at->node)) {
            part->name = tree_event_name(apply->tree, at->node->name);
        }
    }
    apply->out->part_count = saved->part_count;
    apply->out->parts = saved->parts;
}

/* Fills in the result of a replayed command or a cancel, with the current state of its node. */
static void fill_in(struct apply *apply, const struct saved_answer *saved)
{
    struct tree_result *out = apply->out;
    struct place *at = &apply->tree->scratch.at;

    out->err = saved->err;
    out->zxid = saved->zxid;
    out->ino = saved->ino;
    out->removed = saved->removed;
    if (saved->note.len != 0) {
        subtree_note_read(saved->note, out);
    }
    if (saved->lock_space != 0) {
        out->queued = tree_lock_waits(apply->tree, saved->ino, (enum lock_space)saved->lock_space,
                                      saved->zxid);
    }
    place_init(at);
    fill_in_parts(apply, saved);
    if (!saved->has_node || !load_now(apply->tree, saved->ino, saved->zxid, at->node)) {
        return;
    }
    at->has_node = true;
    out->has_attr = true;
    out->attr = at->node->attr;
    place_load_parent(apply->tree, at);
    if (at->has_parent) {
        out->has_parent_attr = true;
        out->parent_attr = at->parent->attr;
    }
    if (saved->created && link_load_made(apply->tree, saved->ino, saved->zxid, at->node)) {
        out->name = tree_event_name(apply->tree, at->node->name);
    }
}

void tree_answer_replay(struct apply *apply, const struct saved_answer *saved)
{
    apply->out->replayed = true;
    fill_in(apply, saved);
}

/* True if undoing the create or link of entry `zxid` would destroy the work of others. */
static bool is_in_use(const struct tree *tree, const struct node_attr *attr, uint64_t zxid)
{
    bool is_as_made = attr->czxid == zxid && attr->mzxid == zxid;

    return attr->children != 0 ||
           (tree->feature_level >= FEATURE_CANCELS && !is_as_made && !node_is_linked(attr));
}

/* Undoes a create or a link, if its name still exists and is not in use. */
static bool undo_create(struct apply *apply, const struct saved_answer *saved)
{
    struct place *at = &apply->tree->scratch.at;

    place_init(at);
    if (saved->err != ERR_OK || !saved->created ||
        !link_load_made(apply->tree, saved->ino, saved->zxid, at->node) ||
        !tree_scope_has(apply->tree, apply->who.key, at->node->attr.parent)) {
        return false;
    }
    at->has_node = true;
    if (is_in_use(apply->tree, &at->node->attr, saved->zxid)) {
        return false;
    }
    place_load_parent(apply->tree, at);
    tree_dir_drop(apply, at->node, at->parent);
    return true;
}

static bool undo(struct apply *apply, const struct saved_answer *saved)
{
    if (saved->lock_space != 0 && apply->tree->feature_level >= FEATURE_ZOOKEEPER) {
        return tree_lock_undo(apply, saved->ino, (enum lock_space)saved->lock_space, saved->zxid);
    }
    return undo_create(apply, saved);
}

enum err tree_answer_cancel(struct apply *apply, const void *message)
{
    const Wire__CancelOp *op = message;
    struct saved_answer saved;
    bool found = false;
    enum err err = ERR_OK;

    if (op->sequence == 0 || op->sequence >= apply->out->sequence) {
        return ERR_INVALID;
    }
    err = tree_answer_find(apply->tree, apply->session, op->sequence, &saved, &found);
    if (err != ERR_OK) {
        return err;
    }
    if (found && !undo(apply, &saved)) {
        fill_in(apply, &saved);
        return saved.err;
    }
    /* If the canceled command arrives later, it finds this answer. */
    saved =
        (struct saved_answer){.sequence = op->sequence, .err = ERR_CANCELED, .zxid = apply->zxid};
    tree_answer_save(apply->tree, apply->session, &saved);
    return ERR_CANCELED;
}

/* SPDX-License-Identifier: Apache-2.0
 *
 * Exactly-once commands: each session keeps its answers in a ring of SESSION_WINDOW rows. Also cancels commands.
 *
 * Invariants:
 *   1. Many sequence numbers share one slot of the ring. The slot holds the answer for the highest number that was
 *      applied or canceled. So a repeated command finds either its own answer or a newer answer. In both cases the
 *      command is not applied again. This holds even if the client has more than SESSION_WINDOW commands outstanding.
 *   2. An in-order (ZooKeeper) session has only one slot, because a ZooKeeper client never asks for an answer again.
 *      The client either received the original answer or has lost its connection. The slot serves only to suppress
 *      duplicates and to refuse commands that arrive out of order.
 *   3. A saved answer records what the command did, not the state of the node. A replay reads the node's current
 *      attributes, and checks whether a lock request still waits.
 */
#include "server/tree/ops/exactly_once.h"
#include "server/tree/locks/lock.h"
#include "server/tree/ops/multi.h"
#include "server/tree/ops/operation.h"
#include "server/tree/ops/subtree.h"
#include "server/tree/update/dir.h"
#include "server/tree/update/event.h"

#define ANSWER_FORMAT 1u
#define ANSWER_BYTES  28u
#define PART_BYTES    11u
#define SLOT_IN_ORDER 0u /* the only slot of an in-order session */

/* The row of a saved answer holds a format byte, a flags byte and these fields. They are followed by the results of a
 * transaction's parts, or by the note of a recursive removal. */
static const struct row_field answer_fields[] = {
    ROW_FIELD(saved_answer, err, 2),
    ROW_FIELD(saved_answer, sequence, 8),
    ROW_FIELD(saved_answer, zxid, 8),
    ROW_FIELD(saved_answer, ino, 8),
    {0},
};

/* The stored result of a transaction's part holds a flags byte and these fields. */
static const struct row_field part_fields[] = {
    ROW_FIELD(tree_part, err, 2), ROW_FIELD(tree_part, ino, 8), {0}};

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

static struct row_key key_of_answer(uint64_t session, uint64_t sequence)
{
    struct row_key key = key_of(ANSWER_ROW, session);

    key_append(&key, sequence % SESSION_WINDOW, 2);
    return key;
}

static uint8_t lock_space_from_flags(uint8_t flags)
{
    for (unsigned space = LOCK_FLOCK; space <= LOCK_SLOTS; space++) {
        if ((flags & lock_flags[space]) != 0) {
            return (uint8_t)space;
        }
    }
    return 0;
}

/* Decodes the results of a transaction's parts. */
static void decode_parts(struct tree *tree, struct node_name bytes, struct saved_answer *out)
{
    CHECK_OP(bytes.len % PART_BYTES, ==, 0);
    out->part_count = bytes.len / PART_BYTES;
    out->parts = out->part_count != 0 ? tree_parts_reserve(tree, out->part_count) : NULL;
    for (size_t i = 0; i < out->part_count; i++) {
        const uint8_t *from = bytes.bytes + i * PART_BYTES;
        struct tree_part *part = &out->parts[i];
        *part = (struct tree_part){.has_attr = (from[0] & FLAG_HAS_NODE) != 0,
                                   .created = (from[0] & FLAG_CREATED) != 0};
        fields_decode(part_fields, from + 1, PART_BYTES - 1, part);
        /* `removed` is not stored. A part was a removal if it succeeded and its result has an ino but no attributes. */
        part->removed = part->err == ERR_OK && part->ino != 0 && !part->has_attr;
    }
}

/* Decodes the answer in a slot, without its parts or note, and returns the row. Returns NULL if the slot is empty. */
static const struct buffer *decode(struct tree *tree, uint64_t session, uint64_t slot,
                                   struct saved_answer *out)
{
    const struct buffer *row = row_read(tree, key_of_answer(session, slot));

    if (row != NULL) {
        CHECK(row->len >= ANSWER_BYTES && row->data[0] == ANSWER_FORMAT);
        uint8_t flags = row->data[1];
        *out = (struct saved_answer){
            .has_node = (flags & FLAG_HAS_NODE) != 0,
            .created = (flags & FLAG_CREATED) != 0,
            .removed = (flags & FLAG_REMOVED) != 0,
            .lock_space = lock_space_from_flags(flags),
        };
        fields_decode(answer_fields, row->data + 2, row->len - 2, out);
    }
    return row;
}

enum err tree_answer_find(struct tree *tree, uint64_t session, uint64_t sequence,
                          struct saved_answer *out, bool *out_found)
{
    const struct buffer *row = decode(tree, session, sequence, out);

    *out_found = row != NULL && out->sequence == sequence;
    if (!*out_found) {
        return row != NULL && out->sequence > sequence ? ERR_ANSWER_LOST : ERR_OK;
    }
    struct node_name rest = name_of(row->data + ANSWER_BYTES, row->len - ANSWER_BYTES);
    if ((row->data[1] & FLAG_NOTE) != 0) {
        out->note = tree_event_name(tree, rest);
    } else {
        decode_parts(tree, rest, out);
    }
    return ERR_OK;
}

bool tree_session_has_applied(struct tree *tree, uint64_t id, uint64_t sequence)
{
    struct saved_answer saved;

    return decode(tree, id, sequence, &saved) != NULL && saved.sequence >= sequence;
}

enum err tree_answer_find_in_order(struct tree *tree, uint64_t session, uint64_t sequence,
                                   struct saved_answer *out, bool *out_found)
{
    uint64_t newest = decode(tree, session, SLOT_IN_ORDER, out) != NULL ? out->sequence : 0;

    out->in_order = true;
    *out_found = newest == sequence;
    if (newest > sequence) {
        return ERR_ANSWER_LOST;
    }
    return sequence > newest + 1 ? ERR_OUT_OF_ORDER : ERR_OK;
}

void tree_answer_restart(struct tree *tree, uint64_t session)
{
    row_remove(tree, key_of_answer(session, SLOT_IN_ORDER));
}

static uint8_t flags_of(bool has_node, bool created)
{
    return (uint8_t)((has_node ? FLAG_HAS_NODE : 0) | (created ? FLAG_CREATED : 0));
}

/* Returns the error as the replicas of this feature level store it. */
static enum err stored_error(const struct tree *tree, enum err err)
{
    return tree->feature_level < FEATURE_NAMED_LIMITS && err_is_limit(err) ? ERR_LIMIT : err;
}

void tree_answer_save(struct tree *tree, uint64_t session, const struct saved_answer *saved)
{
    size_t part_count = saved->in_order ? 0 : saved->part_count;
    size_t len = ANSWER_BYTES + part_count * PART_BYTES + saved->note.len;

    buffer_clear(&tree->scratch.value);
    uint8_t *row = buffer_reserve(&tree->scratch.value, len);
    CHECK(row != NULL);
    row[0] = ANSWER_FORMAT;
    row[1] = flags_of(saved->has_node, saved->created) | lock_flags[saved->lock_space];
    row[1] |= saved->removed ? FLAG_REMOVED : 0;
    struct saved_answer stored = *saved;
    stored.err = stored_error(tree, saved->err);
    uint8_t *end = fields_encode(answer_fields, &stored, row + 2);
    for (size_t i = 0; i < part_count; i++) {
        const struct tree_part *part = &saved->parts[i];
        const struct tree_part fields = {.err = stored_error(tree, part->err), .ino = part->ino};
        *end = flags_of(part->has_attr, part->created);
        end = fields_encode(part_fields, &fields, end + 1);
    }
    if (saved->note.len != 0) {
        row[1] |= FLAG_NOTE;
        memcpy(row + ANSWER_BYTES, saved->note.bytes, saved->note.len);
    }
    row_put(tree, key_of_answer(session, saved->in_order ? SLOT_IN_ORDER : saved->sequence), row,
            len);
}

void tree_answers_drop(struct tree *tree, uint64_t session)
{
    row_remove_prefix(tree, key_of(ANSWER_ROW, session));
}

static bool add_bytes(void *arg, const struct row *row)
{
    *(uint64_t *)arg += row->value_len;
    return true;
}

uint64_t tree_answers_bytes(struct tree *tree, uint64_t session)
{
    uint64_t bytes = 0;

    row_scan(tree, key_of_answer(session, 0), NUMBER_PREFIX_BYTES, add_bytes, &bytes);
    return bytes;
}

uint64_t tree_answer_bytes(struct tree *tree, uint64_t session, uint64_t sequence)
{
    const struct buffer *row = row_read(tree, key_of_answer(session, sequence));

    return row != NULL ? row->len : 0;
}

/* Loads the node under the name that the log entry `zxid` gave it. If that name is gone, uses any remaining name. */
static bool load_now(struct tree *tree, uint64_t ino, uint64_t zxid, struct node *out)
{
    return link_load_made(tree, ino, zxid, out) || node_load(tree, ino, out);
}

/* Fills in the results of a transaction's parts. Each result gets the current attributes of its node. */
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

/* Fills in the result of a replayed command or a cancel. The result describes the node's current state. */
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
        out->removed_since = saved->has_node && saved->created;
        return;
    }
    at->has_node = true;
    result_set_node(apply, &at->node->attr);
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

/* True if undoing the create or link of log entry `zxid` could destroy the work of other clients. A node is in use if
 * it has children. A node with only one name is also in use if another log entry created it or wrote its data. */
static bool is_in_use(const struct tree *tree, const struct node_attr *attr, uint64_t zxid)
{
    bool is_as_made = attr->czxid == zxid && attr->mzxid == zxid;

    return attr->children != 0 ||
           (tree->feature_level >= FEATURE_CANCELS && !is_as_made && !node_is_linked(attr));
}

/* Undoes a lock request, a create or a link. A create or link is undone only if its name still exists and is not in
 * use. */
static bool undo(struct apply *apply, const struct saved_answer *saved)
{
    struct tree *tree = apply->tree;
    struct place *at = &tree->scratch.at;

    if (saved->lock_space != 0 && tree->feature_level >= FEATURE_ZOOKEEPER) {
        return tree_lock_undo(apply, saved->ino, (enum lock_space)saved->lock_space, saved->zxid);
    }
    place_init(at);
    if (saved->err != ERR_OK || !saved->created ||
        !link_load_made(tree, saved->ino, saved->zxid, at->node) ||
        !tree_scope_has(tree, apply->who.key, at->node->attr.parent) ||
        is_in_use(tree, &at->node->attr, saved->zxid)) {
        return false;
    }
    at->has_node = true;
    tree_dir_drop(apply, at);
    return true;
}

enum err tree_answer_cancel(struct apply *apply, const void *message)
{
    const Wire__CancelOp *op = message;
    struct saved_answer saved;
    bool found = false;

    if (op->sequence == 0 || op->sequence >= apply->out->sequence) {
        return ERR_INVALID;
    }
    enum err err = tree_answer_find(apply->tree, apply->session, op->sequence, &saved, &found);
    if (err != ERR_OK) {
        return err;
    }
    if (found && !undo(apply, &saved)) {
        fill_in(apply, &saved);
        return saved.err;
    }
    /* Save ERR_CANCELED as the answer of the canceled command. If the command arrives later, it is then not applied. */
    saved =
        (struct saved_answer){.sequence = op->sequence, .err = ERR_CANCELED, .zxid = apply->zxid};
    tree_answer_save(apply->tree, apply->session, &saved);
    return ERR_CANCELED;
}

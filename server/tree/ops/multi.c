/* SPDX-License-Identifier: Apache-2.0
 *
 * Transactions (multi): applies all parts, or rolls all back if one fails.
 *
 * Invariant: a transaction that failed, or that waits for its next iteration, has left the rows, the counters and the digest
 * as they were, and has reported no change. The only exception is that a failed transaction drops its upload.
 */
#include "server/tree/ops/multi.h"
#include "server/tree/ops/history.h"
#include "server/tree/ops/operation.h"
#include "server/tree/rollout/pin.h"
#include "server/tree/update/event.h"
#include "server/tree/update/history_journal.h"
#include "server/tree/update/quota.h"

/* The maximum number of changes in one log entry. A part of a transaction normally reports at most three changes. A
 * part that changes a hard-linked file reports one change per name. */
static size_t changes_max(const struct tree *tree)
{
    return tree->feature_level >= FEATURE_POSIX ? 2u * MULTI_PARTS_LIMIT : 4u * MULTI_PARTS_MAX;
}

/* One iteration applies ITERATION_PARTS parts, which is about 10 ms of work. Writing PART_BYTES of data counts as one part. So
 * does unpacking UNPACKED_PARTS parts, or PART_SCANS scans; a part that reads the past needs about ten. */
#define ITERATION_PARTS 500u
#define PART_BYTES      (4u * KIB)
#define UNPACKED_PARTS  10u
#define PART_SCANS      2u

/* The tree's counters in memory, which a rollback restores. */
struct counters {
    uint64_t digest;
    uint64_t next_ino;
    uint64_t node_count;
    uint64_t data_bytes;
    uint64_t owned_count;
    size_t quota_count;
};

static struct counters counters_of(const struct tree *tree)
{
    return (struct counters){
        .digest = tree->digest,
        .next_ino = tree->next_ino,
        .node_count = tree->node_count,
        .data_bytes = tree->data_bytes,
        .owned_count = tree->owned_count,
        .quota_count = tree->quota_count,
    };
}

/* Restores the tree's counters and invalidates its caches. Call this after a draft was attached, detached or
 * discarded. */
static void counters_restore(struct tree *tree, const struct counters *counters)
{
    tree->digest = counters->digest;
    tree->next_ino = counters->next_ino;
    tree->node_count = counters->node_count;
    tree->data_bytes = counters->data_bytes;
    tree->owned_count = counters->owned_count;
    tree->zk_quota.is_known = false;
    tree->locks_held = (struct lock_front){.prefix_len = 0};
    tree->locks_waiting = (struct lock_front){.prefix_len = 0};
    if (tree->quota_count != counters->quota_count) {
        /* Reload the list of quotas, because a part has removed a directory that had a quota. Comparing the counts is
         * enough, because a part never adds a quota. */
        quotas_load(tree);
    }
}

/* Commits the draft if `err` is ERR_OK, and otherwise rolls the transaction back. */
static void finish(struct tree *tree, const struct counters *before, enum err err)
{
    draft_end(tree, /* keep */ err == ERR_OK);
    if (err != ERR_OK) {
        counters_restore(tree, before);
        past_forget_added(tree);
        tree_event_clear(tree);
    }
}

enum err multi_as_one(struct apply *apply,
                      enum err (*change)(struct apply *apply, const void *message),
                      const void *message)
{
    struct counters before = counters_of(apply->tree);

    if (apply->tree->draft != NULL) {
        return change(apply, message); /* already in a transaction, which rolls back on failure */
    }
    draft_begin(apply->tree);
    enum err err = change(apply, message);
    finish(apply->tree, &before, err);
    return err;
}

/* ---- iterations ---- */

/* The progress of a transaction. */
struct progress {
    size_t tried;         /* number of parts tried */
    struct upload upload; /* holds the first parts, if they did not all fit into one entry */
    uint32_t unpacked;    /* number of pieces of the upload that are unpacked */
    /* The most recently unpacked piece of the upload (owned), or NULL when the operation's own parts are next. */
    Wire__MultiOp *uploaded;
    size_t next; /* index of the next part in `uploaded` or in the operation */
};

/* A transaction that waits for its next iteration. Its changes are reported when it ends. */
struct multi {
    struct counters counters; /* the counters after the parts tried so far */
    struct omap *draft;       /* owned */
    struct progress progress;
};

/* Suspends the transaction, so that readers see the tree as it was before. */
static void suspend(struct tree *tree, const struct counters *before,
                    const struct progress *progress)
{
    tree->multi = xmalloc(sizeof(*tree->multi));
    *tree->multi = (struct multi){
        .counters = counters_of(tree), .draft = draft_suspend(tree), .progress = *progress};
    counters_restore(tree, before);
}

/* True if the transaction is that of a native client and has an upload. The replica that admitted the uploaded parts must
 * have seen them as parts, not as raw bytes. */
static bool has_uploaded_changes(const struct apply *apply, const Wire__MultiOp *op)
{
    return op->upload != 0 && apply->tree->feature_level >= FEATURE_RESTORES &&
           apply->who.zookeeper_len == 0;
}

/* Begins the transaction, or resumes it from the previous iteration. Fails with ERR_STAGE_LOST if its upload is missing or
 * incomplete. */
static enum err resume(const struct apply *apply, const Wire__MultiOp *op, struct progress *out)
{
    struct tree *tree = apply->tree;
    struct multi *multi = tree->multi;
    enum err err = ERR_OK;

    if (multi == NULL) {
        *out = (struct progress){.tried = 0};
        err = upload_find(apply, op->upload, op->upload_parts, &out->upload);
        if (out->upload.kind != (has_uploaded_changes(apply, op) ? UPLOAD_CHANGES : UPLOAD_PATCH)) {
            err = ERR_STAGE_LOST;
        }
        if (err == ERR_OK) {
            tree_event_reserve(tree, tree->output.change_count +
                                         (op->upload != 0 ? op->part_count : op->n_parts));
            draft_begin(tree);
        }
        return err;
    }
    *out = multi->progress;
    draft_resume(tree, multi->draft);
    counters_restore(tree, &multi->counters);
    free(multi);
    tree->multi = NULL;
    return ERR_OK;
}

static void forget_uploaded(struct progress *progress)
{
    if (progress->uploaded != NULL) {
        wire_free(&progress->uploaded->base);
        progress->uploaded = NULL;
    }
}

void multi_drop(struct tree *tree)
{
    if (tree->multi != NULL) {
        forget_uploaded(&tree->multi->progress);
        omap_free(tree->multi->draft);
        free(tree->multi);
        tree->multi = NULL;
    }
}

/* ---- parts ---- */

/* Unpacks the next piece of the upload, which holds some of the transaction's parts. May fail with ERR_MALFORMED. */
static enum err unpack_uploaded(struct tree *tree, struct progress *progress)
{
    const ProtobufCMessageDescriptor *type = &wire__multi_op__descriptor;
    struct node_name bytes = upload_bytes(tree, &progress->upload, progress->unpacked++);
    ProtobufCMessage *message = NULL;
    enum err err = wire_unpack_strict(type, bytes.bytes, bytes.len, tree->feature_level, &message);

    forget_uploaded(progress);
    progress->uploaded = (Wire__MultiOp *)message;
    progress->next = 0;
    const Wire__MultiOp *op = progress->uploaded;
    bool is_valid =
        err == ERR_OK && message_is_known(type, bytes.bytes, bytes.len, tree->feature_level) &&
        message_has_valid_paths(type, bytes.bytes, bytes.len, tree->feature_level) &&
        op->upload == 0 && multi_is_valid(op) && multi_is_of_level(op, tree->feature_level);
    return is_valid ? ERR_OK : ERR_MALFORMED;
}

/* Gets the next part. Fails with ERR_MALFORMED if there is none or it is invalid. */
static enum err next_part(struct tree *tree, const Wire__MultiOp *op, struct progress *progress,
                          const Wire__Part **out, size_t *work)
{
    const Wire__MultiOp *from = progress->uploaded;
    enum err err = ERR_OK;

    if ((from == NULL || progress->next == from->n_parts) &&
        progress->unpacked < progress->upload.part_count) {
        err = unpack_uploaded(tree, progress);
        from = progress->uploaded;
        *work += err == ERR_OK ? from->n_parts / UNPACKED_PARTS : 0;
    } else if (from != NULL && progress->next == from->n_parts) {
        forget_uploaded(progress);
        progress->next = 0;
        from = NULL;
    }
    from = from != NULL ? from : op;
    if (err != ERR_OK || progress->next == from->n_parts) {
        return ERR_MALFORMED;
    }
    *out = from->parts[progress->next++];
    return ERR_OK;
}

bool condition_is_valid(const void *message)
{
    const Wire__CheckOp *op = message;

    return address_is_valid(op->at) && (op->lock_zxid == 0 || op->change_zxid != 0);
}

enum err tree_multi_check(struct apply *apply, const void *message)
{
    const Wire__CheckOp *op = message;
    struct place *at = &apply->tree->scratch.at;

    if (op->change_zxid != 0) {
        return pin_check(apply, op);
    }
    enum err err = place_find_wire(apply, op->at, at);
    if (err == ERR_OK && apply->who.zookeeper_len != 0) {
        err = tree_acl_check(apply->tree, &at->node->attr, &apply->who, ACL_READ);
    }
    if (err == ERR_OK && ((op->if_version && op->version != at->node->attr.version) ||
                          (op->azxid != 0 && op->azxid != at->node->attr.azxid))) {
        err = ERR_BAD_VERSION;
    }
    return err != ERR_OK ? err : result_set_node(apply, &at->node->attr);
}

/* True if the parts so far exceed the limits of one entry. Below FEATURE_LINKS there is no limit. */
static bool exceeds_limits(const struct tree *tree)
{
    return (tree->feature_level >= FEATURE_LINKS &&
            tree->output.change_count > changes_max(tree)) ||
           (tree->feature_level >= FEATURE_POSIX && tree->draft_bytes > MULTI_BYTES_MAX);
}

static void copy_result(const struct apply *apply, const Wire__Part *part,
                        const struct tree_result *result, struct tree_part *out)
{
    bool is_ok = result->err == ERR_OK;

    *out = (struct tree_part){
        .err = result->err,
        .ino = result->ino,
        .has_attr = is_ok && result->has_attr,
        .created = is_ok && result->created,
        .removed = is_ok && result->removed,
        .attr = result->attr,
        /* A failed part reports no name, because the rollback frees the name's memory. */
        .name = is_ok ? result->name : (struct node_name){.len = 0},
        .kind = part->body_case,
    };
    if (out->created && apply->who.zookeeper_len != 0) {
        out->path = tree_event_name(apply->tree, name_from_wire(part->create->at->path));
    }
}

struct tree_part *tree_parts_reserve(struct tree *tree, size_t count)
{
    bool is_oversized = tree->output.part_capacity > MULTI_PARTS_MAX && count <= MULTI_PARTS_MAX;

    if (count > tree->output.part_capacity || is_oversized) {
        free(tree->output.parts);
        tree->output.parts = xcalloc(count, sizeof(*tree->output.parts));
        tree->output.part_capacity = count;
    }
    return tree->output.parts;
}

bool multi_is_of_level(const Wire__MultiOp *op, uint32_t level)
{
    if (level >= FEATURE_POSIX) {
        return true;
    }
    for (size_t i = 0; i < op->n_parts; i++) {
        const Wire__Part *part = op->parts[i];
        if (part->body_case == WIRE__PART__BODY_WRITE &&
            (part->write->upload != 0 || part->write->bytes_max != 0)) {
            return false;
        }
    }
    return op->n_parts <= MULTI_PARTS_MAX;
}

static bool has_parts(const Wire__MultiOp *op)
{
    size_t least = op->n_parts + op->upload_parts;

    if (op->upload == 0) {
        return op->upload_parts == 0 && op->part_count == 0 && op->n_parts > 0 &&
               op->n_parts <= MULTI_PARTS_LIMIT;
    }
    return op->upload_parts > 0 && least <= op->part_count && op->part_count <= MULTI_PARTS_LIMIT;
}

bool multi_is_valid(const void *message)
{
    const Wire__MultiOp *op = message;

    if (!has_parts(op) || op->note.len > NOTE_BYTES_MAX) {
        return false;
    }
    for (size_t i = 0; i < op->n_parts; i++) {
        const Wire__Part *part = op->parts[i];
        if (!operation_is_valid(message_of_part(part)) ||
            (part->body_case == WIRE__PART__BODY_REMOVE && part->remove->recursive)) {
            return false;
        }
    }
    return true;
}

/* Applies the next part and adds its cost to *work. */
static enum err do_part(const struct apply *apply, const Wire__MultiOp *op,
                        struct progress *progress, struct tree_part *out, size_t *work)
{
    struct tree *tree = apply->tree;
    struct tree_result result = {.zxid = apply->zxid, .sequence = apply->out->sequence};
    uint64_t put_before = tree->put_bytes;
    uint64_t scans_before = tree->scans;
    struct apply one = *apply;
    const Wire__Part *part = NULL;

    result.err = next_part(tree, op, progress, &part, work);
    if (part == NULL) {
        *out = (struct tree_part){.err = result.err};
        return result.err;
    }
    one.out = &result;
    result.err = operation_do(&one, message_of_part(part));
    if (result.err == ERR_OK && exceeds_limits(tree)) {
        result.err = ERR_TRANSACTION_FULL;
    }
    if (result.err == ERR_OK && tree->feature_level >= FEATURE_RESTORES) {
        journal_index(tree);
    }
    copy_result(apply, part, &result, out);
    *work += 1 + (size_t)(tree->put_bytes - put_before) / PART_BYTES +
             (size_t)(tree->scans - scans_before) / PART_SCANS;
    return result.err;
}

/* True if every part in the upload and in `op` has been applied. Parts are left over if the transaction declared fewer
 * parts than it has. Such a transaction must fail as a whole. */
static bool is_complete(const Wire__MultiOp *op, const struct progress *progress)
{
    const Wire__MultiOp *last = progress->uploaded != NULL ? progress->uploaded : op;

    return progress->unpacked == progress->upload.part_count && progress->next == last->n_parts &&
           (last == op || op->n_parts == 0);
}

/* Sets the results of a failed transaction. The last tried part keeps its result. Earlier parts are marked as rolled
 * back, and later parts as not tried. */
static void mark_rolled_back(struct tree_part *parts, size_t count, size_t tried)
{
    for (size_t i = 0; i < count; i++) {
        if (i + 1 != tried) {
            parts[i] = (struct tree_part){.err = i < tried ? ERR_ROLLED_BACK : ERR_NOT_TRIED};
        }
    }
}

enum err tree_multi(struct apply *apply, const void *message)
{
    const Wire__MultiOp *op = message;
    struct tree *tree = apply->tree;
    size_t count = op->upload != 0 ? op->part_count : op->n_parts;
    struct tree_part *parts = tree_parts_reserve(tree, count);
    struct counters before = counters_of(tree);
    struct progress progress;
    enum err err = resume(apply, op, &progress);
    size_t work = 0;

    if (err != ERR_OK) {
        /* If the upload is incomplete, drop the parts that did arrive. */
        upload_drop(tree, &progress.upload);
        return err;
    }
    while (progress.tried < count && err == ERR_OK) {
        if (work >= ITERATION_PARTS) {
            suspend(tree, &before, &progress);
            return ERR_OK;
        }
        err = do_part(apply, op, &progress, &parts[progress.tried], &work);
        progress.tried++;
    }
    err = err == ERR_OK && !is_complete(op, &progress) ? ERR_MALFORMED : err;
    if (err == ERR_OK && op->note.len != 0) {
        journal_add_note(tree, name_from_wire(op->note));
    }
    if (err == ERR_OK && op->must_fit_history) {
        err = histories_check_room(apply);
    }
    forget_uploaded(&progress);
    finish(tree, &before, err);
    if (err != ERR_OK) {
        /* No single part is to blame for ERR_HISTORY_SMALL. */
        mark_rolled_back(parts, count, err == ERR_HISTORY_SMALL ? count + 1 : progress.tried);
    }
    upload_drop(tree, &progress.upload);
    if (count == 1) {
        apply->out->ino = parts[0].ino;
        apply->out->has_attr = parts[0].has_attr;
        apply->out->attr = parts[0].attr;
        apply->out->name = parts[0].name;
        apply->out->created = parts[0].created;
        apply->out->removed = parts[0].removed;
    }
    /* The results of so many successful parts would not fit into an answer. */
    apply->out->part_count = err == ERR_OK && has_uploaded_changes(apply, op) ? 0 : count;
    apply->out->parts = parts;
    return err;
}

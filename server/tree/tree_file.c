/* SPDX-License-Identifier: Apache-2.0
 *
 * The write operation: a patch that a mount publishes as one entry. It may include parts staged earlier, or the data of
 * another node.
 *
 * Invariant: no node ever has more than FILE_BYTES_LIMIT bytes. A patch that would exceed the allowed length is refused
 * as a whole.
 */
#include "common/check.h"
#include "common/version.h"
#include "server/tree/tree_lock.h"
#include "server/tree/tree_operation.h"
#include "server/tree/tree_patch.h"

/* Computes the lengths of a patch. ERR_FILE_TOO_BIG. A file that is already above the limit, because another replica
 * allowed more, may keep its length. */
static enum err measure(const Wire__WriteOp *op, const struct sources *sources, uint64_t old_bytes,
                        struct lengths *out)
{
    const struct stage *stage = &sources->stage;
    uint64_t bytes = op->truncate ? op->truncate_bytes : old_bytes;
    uint64_t bytes_max = op->bytes_max != 0 ? op->bytes_max : FILE_BYTES_MAX;

    bytes_max = old_bytes > bytes_max ? old_bytes : bytes_max;
    *out = (struct lengths){.kept = bytes < old_bytes ? bytes : old_bytes};
    if (sources->from != NULL && sources->from->attr.data_bytes > bytes) {
        bytes = sources->from->attr.data_bytes;
    }
    for (size_t i = 0; i < op->n_ranges; i++) {
        const Wire__Range *range = op->ranges[i];
        if (range->data.len == 0) {
            continue; /* like an empty write(2), it does not extend the file */
        }
        if (range->data.len > bytes_max || range->offset > bytes_max - range->data.len) {
            return ERR_FILE_TOO_BIG;
        }
        if (range->offset + range->data.len > bytes) {
            bytes = range->offset + range->data.len;
        }
    }
    bytes = stage->end > bytes ? stage->end : bytes;
    if (bytes > bytes_max || stage->append_bytes > bytes_max - bytes ||
        op->append.len > bytes_max - bytes - stage->append_bytes) {
        return ERR_FILE_TOO_BIG;
    }
    out->append_at = bytes;
    out->bytes = bytes + stage->append_bytes + op->append.len;
    return ERR_OK;
}

enum err file_check_first(struct apply *apply, const Wire__WriteOp *op, struct sources *out_sources,
                          struct lengths *out_lengths)
{
    enum err err = stage_find(apply, op->stage, op->stage_parts, &out_sources->stage);

    out_sources->from = NULL;
    if (err != ERR_OK) {
        return err;
    }
    return measure(op, out_sources, /* old_bytes */ 0, out_lengths);
}

/* Finds the node to copy from and checks read permission. *out is NULL if the patch names none. */
static enum err find_from(struct apply *apply, const Wire__WriteOp *op, const struct node **out)
{
    struct place *from = &apply->tree->scratch.to;
    struct tree_address address;
    enum err err = ERR_OK;

    *out = NULL;
    if (op->from == NULL) {
        return ERR_OK;
    }
    address = address_from_wire(op->from);
    err = place_find(apply->tree, &address, &apply->who, from);
    if (err == ERR_OK && !file_may_be_written(from->node)) {
        err = ERR_INVALID;
    }
    if (err == ERR_OK) {
        err = access_check_node(apply->tree, &from->node->attr, &apply->who, ACCESS_READ, ACL_READ);
    }
    *out = err == ERR_OK ? from->node : NULL;
    return err;
}

/* A directory's data appears as a name in its listing, so the listing changes when the data appears or vanishes. */
static bool changes_listing(const struct apply *apply, const struct node_attr *attr,
                            const struct lengths *lengths)
{
    return apply->tree->feature_level >= FEATURE_ZOOKEEPER && node_may_have_children(attr) &&
           (attr->data_bytes == 0) != (lengths->bytes == 0);
}

static void change_attr(const struct apply *apply, struct node_attr *attr, const Wire__WriteOp *op)
{
    attr->mtime_ns = op->set_mtime ? op->mtime_ns : apply->now_ns;
    if (op->set_atime) {
        attr->atime_ns = op->atime_ns;
    }
    attr->ctime_ns = apply->now_ns;
    attr->mzxid = apply->zxid;
    attr->azxid = apply->zxid;
    attr->version++;
    attr->null_data = op->null_data;
    attr->unfinished = false;
    attr->rights_set = 0;
    reapable_renew(apply->tree, attr);
    xattr_drop_capability(apply->tree, attr);
    /* As in Linux's setattr_should_drop_sgid(), a writer outside the group clears set-group-ID even without group
     * execute permission. Below FEATURE_FILES the bit stays in this case. */
    bool all = apply->tree->feature_level >= FEATURE_FILES;
    if ((op->kill_suid_sgid || !apply->who.trusted) && attr->kind != NODE_DIR) {
        attr->mode &= ~MODE_SETUID;
        if (all || (attr->mode & MODE_GROUP_EXECS) != 0) {
            attr->mode &= ~MODE_SETGID;
        }
    }
}

bool file_may_be_written(const struct node *node)
{
    return node->attr.kind == NODE_FILE || node_may_have_children(&node->attr);
}

/* A write from a mount does not change whether a PLAIN node appears as a directory or a file. */
static void keep_face(struct node_attr *attr, bool was_dir)
{
    if (attr->kind == NODE_PLAIN && node_shows_as_dir(attr) != was_dir) {
        attr->face = was_dir ? FACE_AS_DIR : FACE_AS_FILE;
    }
}

/* The growth of the data in bytes; may be negative. */
static int64_t growth_of(const struct node *node, const struct lengths *lengths)
{
    return (int64_t)lengths->bytes - (int64_t)node->attr.data_bytes;
}

/* Applies a patch that has passed all checks. Returns early if the patch needs another turn. */
static void do_patch(struct apply *apply, struct node *node, const Wire__WriteOp *op,
                     const struct sources *sources, const struct lengths *lengths)
{
    int64_t growth = growth_of(node, lengths);
    bool was_dir = node_shows_as_dir(&node->attr);

    if (changes_listing(apply, &node->attr, lengths)) {
        dir_time_moves(apply, &node->attr);
    }
    if (!patch_do(apply->tree, node, op, sources, lengths)) {
        return;
    }
    stage_drop(apply->tree, &sources->stage);
    change_attr(apply, &node->attr, op);
    if (op->keeps_face) {
        keep_face(&node->attr, was_dir);
    }
    node_store(apply->tree, node);
    tree_event_add_each(apply, CHANGE_DATA, node, op->truncate);
    zk_quota_charge_data(apply, node, growth);
}

void tree_file_replace(struct apply *apply, struct node *node, const struct buffer *bytes)
{
    Wire__WriteOp op = WIRE__WRITE_OP__INIT;
    struct sources sources = {.from = NULL};
    struct lengths lengths = {.bytes = bytes->len};

    CHECK_OP(bytes->len, <=, FILE_BYTES_MAX);
    op.truncate = true;
    op.append = wire_bytes(bytes->data, bytes->len);
    do_patch(apply, node, &op, &sources, &lengths);
}

/* Null data must be empty. */
static bool null_is_valid(const Wire__WriteOp *op)
{
    return !op->null_data || (op->truncate && op->truncate_bytes == 0 && op->n_ranges == 0 &&
                              op->append.len == 0 && op->stage == 0 && op->from == NULL);
}

bool write_is_valid(const void *message)
{
    const Wire__WriteOp *op = message;

    return address_is_valid(op->at) && (op->from == NULL || past_address_is_valid(op->from)) &&
           op->n_ranges <= PATCH_RANGES_MAX && null_is_valid(op) &&
           (op->stage == 0) == (op->stage_parts == 0) && op->bytes_max <= FILE_BYTES_LIMIT;
}

/* The owner may write through a mount whatever the mode is now, because the kernel checked the mode at open. Many files
 * are created with a mode that lets nobody write. */
static bool is_opened_by_owner(const struct apply *apply, const Wire__WriteOp *op,
                               const struct node_attr *attr)
{
    return apply->tree->feature_level >= FEATURE_POSIX && op->keeps_face &&
           apply->who.uid == attr->uid;
}

enum err tree_file_write(struct apply *apply, const void *message)
{
    const Wire__WriteOp *op = message;
    struct tree *tree = apply->tree;
    struct place *at = &tree->scratch.at;
    struct tree_address address = address_from_wire(op->at);
    struct sources sources;
    struct lengths lengths;
    int64_t growth = 0;
    enum err err = place_find(tree, &address, &apply->who, at);

    if (err != ERR_OK) {
        return err;
    }
    if (!file_may_be_written(at->node)) {
        return ERR_INVALID;
    }
    err = access_check_node(tree, &at->node->attr, &apply->who, ACCESS_WRITE, ACL_WRITE);
    if (err != ERR_OK && !is_opened_by_owner(apply, op, &at->node->attr)) {
        return err;
    }
    if (op->fence != 0 && !tree_lock_guards(tree, at->node->attr.ino, apply->session, op->fence)) {
        return ERR_LOCK_LOST;
    }
    err = stage_find(apply, op->stage, op->stage_parts, &sources.stage);
    if (err != ERR_OK) {
        return err;
    }
    err = find_from(apply, op, &sources.from);
    if (err != ERR_OK) {
        return err;
    }
    err = measure(op, &sources, at->node->attr.data_bytes, &lengths);
    if (err != ERR_OK) {
        return err;
    }
    if (past_history_of(tree, &at->node->attr) != NULL) {
        lengths.saved = at->node->attr.data_bytes - lengths.kept;
    }
    growth = growth_of(at->node, &lengths);
    err = zk_quota_check_data(apply, at->node, growth);
    /* The version is checked after the quota, as in ZooKeeper. */
    if (err == ERR_OK && op->if_version && op->version != at->node->attr.version) {
        err = ERR_BAD_VERSION;
    }
    if (err != ERR_OK) {
        return err;
    }
    err = quota_check(tree, at->node->attr.ino, 0, growth);
    if (err != ERR_OK) {
        return err;
    }
    node_set_writer(at->node, apply->who.writer, apply->who.writer_len, apply->now_ns);
    do_patch(apply, at->node, op, &sources, &lengths);
    apply->out->ino = at->node->attr.ino;
    apply->out->has_attr = true;
    apply->out->attr = at->node->attr;
    return ERR_OK;
}

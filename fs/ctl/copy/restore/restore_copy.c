/* SPDX-License-Identifier: Apache-2.0
 *
 * Copies a subtree of a snapshot into the ensemble; see restore_copy.h. Nodes are batched into transactions, directory
 * by directory, parents first. A directory's metadata is restored only after all nodes exist, for two reasons. First,
 * creating a child would change that metadata again. Second, the child would inherit the directory's default ACL and
 * lifetime.
 *
 * Several transactions are in flight at once. They might be applied in any order, because they are resent after a
 * change of leader. If a step depends on an earlier transaction, the step first calls drain, which waits for all
 * transactions.
 *
 * Memory holds all directories, one page of children, the hard-linked files, the transactions and one long file.
 */
#include "fs/ctl/copy/restore/restore_copy.h"

#include <string.h>

#include "common/base/array.h"
#include "common/base/limits.h"
#include "common/base/omap.h"
#include "fs/ctl/copy/restore/snapshot_nodes.h"
#include "fs/ctl/core/node.h"
#include "fs/ctl/core/secrets.h"

#define BATCH_PARTS 400u /* operations in one transaction; a full one takes about 10 ms */
/* longer data is written by separate requests, not in a batch */
#define SHORT_BYTES      UPLOAD_BYTES_MIN
#define TRANSACTIONS_MAX 4u /* transactions in flight */

static const struct tree_identity everything = {.trusted = true};

/* A directory whose children are still to be made. */
struct dir {
    uint64_t saved; /* inode number in the snapshot */
    uint64_t made;  /* inode number in the ensemble; set when the create is answered */
    uint64_t parent;
    size_t name; /* offset in `names` */
    size_t name_len;
};

/* A new node whose inode number is needed later. */
struct wanted_inode {
    size_t first; /* index of the first wanted inode of its transaction */
    size_t part;  /* index of the node's create operation in the transaction */
    /* If is_dir is true, `what` is an index into work->dirs. Otherwise the node is a hard-linked file, and `what` is
     * its inode number in the snapshot. */
    bool is_dir;
    uint64_t what;
};

struct work {
    struct restore_copy *copy;
    struct pipeline pipeline;
    struct buffer packed; /* the operations of the next transaction */
    size_t parts;
    ARRAY(struct wanted_inode) wanted;
    size_t first_unsent; /* in `wanted` */
    ARRAY(struct dir) dirs;
    struct buffer names;
    struct omap *linked; /* maps a file's ino in the snapshot to be64(its ino in the ensemble) */
    struct buffer data;
    struct buffer acl;
    struct buffer holder;
    bool has_locks;
    enum err err; /* error that occurred in a callback */
};

/* ---- transactions ---- */

static struct dir *dir_at(const struct work *work, size_t i)
{
    return &work->dirs.items[i];
}

static enum err record_inode(struct work *work, const struct wanted_inode *node,
                             const Wire__Answer *answer)
{
    const Wire__Attr *attr = node->part < answer->n_parts ? answer->parts[node->part]->attr : NULL;
    uint8_t made[8];

    if (attr == NULL) {
        return ERR_MALFORMED;
    }
    if (node->is_dir) {
        dir_at(work, node->what)->made = attr->ino;
        return ERR_OK;
    }
    put_be64(made, attr->ino);
    return omap_put(work->linked, &node->what, sizeof node->what, made, sizeof made);
}

static enum err take_answer(void *arg, size_t first, enum err err, const Wire__Answer *answer)
{
    struct work *work = arg;
    const struct wanted_inode *wanted = work->wanted.items;

    for (size_t i = first; err == ERR_OK && i < work->wanted.count && wanted[i].first == first;
         i++) {
        err = record_inode(work, &wanted[i], answer);
    }
    return err;
}

/* Sends the current batch. */
static enum err flush(struct work *work)
{
    ProtobufCMessage *message = NULL;

    if (work->parts == 0) {
        return work->pipeline.err;
    }
    enum err err =
        wire_unpack(&wire__multi_op__descriptor, work->packed.data, work->packed.len, &message);
    if (err == ERR_OK) {
        const Wire__MultiOp *multi = (const Wire__MultiOp *)message;
        size_t first = work->first_unsent < work->wanted.count ? work->first_unsent : SIZE_MAX;
        pipeline_add(&work->pipeline, REQUEST_MULTI(multi->parts, multi->n_parts), first,
                     work->packed.len);
        err = work->pipeline.err;
    }
    wire_free(message);
    buffer_clear(&work->packed);
    work->first_unsent = work->wanted.count;
    work->parts = 0;
    ctl_progress("restoring: %" PRIu64 " nodes, %" PRIu64 " MiB", work->copy->counts.nodes,
                 work->copy->counts.bytes / MIB);
    return err;
}

/* Sends the current batch and waits for all transactions. */
static enum err drain(struct work *work)
{
    enum err err = flush(work);

    return err == ERR_OK ? pipeline_wait(&work->pipeline) : err;
}

/* Appends a part to the batch. */
static enum err add(struct work *work, Wire__Part *part)
{
    if (node_pack_part(part, &work->packed) != ERR_OK) {
        return ERR_MEMORY;
    }
    work->parts++;
    return ERR_OK;
}

/* Sends the batch if it is full. Do not call this between two operations on the same node. */
static enum err flush_if_full(struct work *work)
{
    size_t bytes_max = upload_window_step_bytes(&work->copy->ctl->window, /* all_bytes */ 0);

    return work->parts >= BATCH_PARTS || work->packed.len >= bytes_max ? flush(work) : ERR_OK;
}

/* ---- metadata ---- */

struct attributes {
    struct work *work;
    Wire__Address *at;
};

static void add_attribute(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                          size_t value_len)
{
    const struct attributes *to = arg;
    enum err err =
        add(to->work, PART(XATTR, Xattr, xattr, .at = to->at, .name = wire_bytes(name, name_len),
                           .value = wire_bytes(value, value_len), .beyond_user = true));

    to->work->err = to->work->err == ERR_OK ? err : to->work->err;
}

/* Restores the extended attributes of the node `saved`, then its other metadata. */
static enum err restore_metadata(struct work *work, uint64_t saved, Wire__Address *at)
{
    struct tree *tree = work->copy->tree;
    const struct tree_address from = {.ino = saved};
    struct attributes to = {.work = work, .at = at};
    struct buffer writer = {0};
    int64_t written_ns = 0;
    struct node_attr attr;

    work->err = ERR_OK;
    enum err err = tree_xattrs(tree, &from, &everything, add_attribute, &to, &attr, &work->data);
    if (err == ERR_OK) {
        err = work->err;
    }
    if (err == ERR_OK) {
        err = tree_writer(tree, &from, &everything, &writer, &written_ns);
    }
    if (err == ERR_OK) {
        err =
            add(work, PART(STAMP, Stamp, stamp, .at = at, .version = attr.version,
                           .aversion = attr.aversion, .birth_ns = attr.birth_ns,
                           .mtime_ns = attr.mtime_ns, .whole = true, .mode = attr.mode,
                           .uid = attr.uid, .gid = attr.gid, .atime_ns = attr.atime_ns,
                           .children_mtime_ns = attr.children_mtime_ns, .creates = attr.creates,
                           .lifetime = (Wire__Lifetime)attr.lifetime, .face = (Wire__Face)attr.face,
                           .open = !attr.native, .writer = wire_bytes(writer.data, writer.len),
                           .written_ns = written_ns));
    }
    buffer_done(&writer);
    return err;
}

/* ---- data ---- */

/* Writes data that is too long for a batch. */
static enum err write_long(struct work *work, const struct node_attr *attr, Wire__Address *at)
{
    struct ctl *ctl = work->copy->ctl;
    const struct tree_address from = {.ino = attr->ino};
    Wire__Request *request = REQUEST_WRITE(at, .truncate = true);
    Wire__WriteOp *write = request->op->write;
    struct node_attr now;
    enum err err = drain(work);

    buffer_clear(&work->data);
    for (uint64_t done = 0; err == ERR_OK && done < attr->data_bytes; done += FILE_BYTES_MAX) {
        err = tree_read(work->copy->tree, &from, &everything, done, FILE_BYTES_MAX, &now,
                        &work->data);
    }
    if (err == ERR_OK) {
        write->append = wire_bytes(work->data.data, work->data.len);
        err = ctl_upload(ctl, &write->append, &write->upload, &write->upload_parts);
    }
    return err == ERR_OK ? ctl_ask(ctl, request, NULL) : err;
}

/* ---- nodes ---- */

/* Sets work->acl to the node's ZooKeeper ACL. Even the open ACL is copied, because the replica would otherwise apply
 * its default ACL. If the node has no ACL, work->acl stays empty. The copy is then protected by its mode, like the
 * original. */
static enum err read_acl(struct work *work, const struct tree_address *from)
{
    struct node_attr attr;
    bool is_of_mode = false;
    enum err err = tree_acl(work->copy->tree, from, &everything, &attr, &work->acl, &is_of_mode);

    if (err == ERR_OK && is_of_mode) {
        buffer_clear(&work->acl);
    }
    return err;
}

static void take_no_attribute(void *arg, const uint8_t *name, size_t name_len, const uint8_t *value,
                              size_t value_len)
{
    (void)arg;
    (void)name;
    (void)name_len;
    (void)value;
    (void)value_len;
}

static enum err add_create(struct work *work, const struct node_attr *attr, Wire__Address *at)
{
    const struct tree_address from = {.ino = attr->ino};
    bool is_long = attr->data_bytes > SHORT_BYTES;
    struct node_attr now;
    enum err err = read_acl(work, &from);

    if (err != ERR_OK) {
        return err;
    }
    err = tree_xattrs(work->copy->tree, &from, &everything, take_no_attribute, NULL, &now,
                      &work->holder);
    buffer_clear(&work->data);
    if (err == ERR_OK && attr->data_bytes != 0 && !is_long) {
        err = tree_read(work->copy->tree, &from, &everything, 0, SHORT_BYTES, &now, &work->data);
    }
    if (err == ERR_OK) {
        err = add(work, PART(CREATE, Create, create, .at = at, .kind = (Wire__Kind)attr->kind,
                             .mode = attr->mode, .uid = attr->uid, .gid = attr->gid,
                             .rdev = attr->rdev, .container = attr->container,
                             .ttl_ms = attr->ttl_ms, .null_data = attr->null_data,
                             .data = wire_bytes(work->data.data, work->data.len),
                             .holder = wire_bytes(work->holder.data, work->holder.len),
                             .acl = wire_bytes(work->acl.data, work->acl.len)));
    }
    return err == ERR_OK && is_long ? write_long(work, attr, at) : err;
}

/* Call this before adding a create operation to the batch. The new node's inode number will then be recorded. */
static enum err want_inode(struct work *work, bool is_dir, uint64_t what)
{
    const struct wanted_inode node = {
        .first = work->first_unsent, .part = work->parts, .is_dir = is_dir, .what = what};

    return ARRAY_APPEND(&work->wanted, node);
}

/* Queues a directory; its children are created later. */
static enum err add_dir(struct work *work, const struct node_attr *attr, const Wire__Address *at)
{
    const struct dir dir = {
        .saved = attr->ino, .parent = at->ino, .name = work->names.len, .name_len = at->name.len};
    enum err err = want_inode(work, /* is_dir */ true, work->dirs.count);

    if (err == ERR_OK) {
        err = ARRAY_APPEND(&work->dirs, dir);
    }
    return err == ERR_OK ? buffer_append(&work->names, at->name.data, at->name.len) : err;
}

static bool has_own_quota(const struct work *work, uint64_t ino, struct tree_quota *out)
{
    return tree_has_quotas(work->copy->tree) && tree_quota_get(work->copy->tree, ino, out) &&
           out->ino == ino;
}

static enum err make_node(struct work *work, const struct node_attr *attr, Wire__Address *at)
{
    struct restore_copy_counts *counts = &work->copy->counts;
    struct tree_quota quota;
    bool is_dir = attr->children != 0 || has_own_quota(work, attr->ino, &quota);
    enum err err = flush_if_full(work);

    if (saved_is_ephemeral(attr)) {
        counts->ephemerals++;
        return err;
    }
    /* Create a hard-linked file at the first of its names. Create its other names as links. */
    if (err == ERR_OK && attr->links > 1) {
        err = drain(work); /* The file's create operation might still be in flight. */
        const struct omap_entry *made = omap_get(work->linked, &attr->ino, sizeof attr->ino);
        if (err == ERR_OK && made != NULL) {
            return add(work, PART(LINK, Link, link, .at = AT_INO(get_be64(made->value)), .to = at));
        }
        if (err == ERR_OK) {
            err = want_inode(work, /* is_dir */ false, attr->ino);
        }
    }
    if (err == ERR_OK && is_dir) {
        err = add_dir(work, attr, at);
    }
    if (err != ERR_OK) {
        return err;
    }
    counts->nodes++;
    counts->bytes += attr->data_bytes;
    counts->locked += work->has_locks && tree_lock_fence(work->copy->tree, attr->ino) != 0;
    err = add_create(work, attr, at);
    return err == ERR_OK && !is_dir ? restore_metadata(work, attr->ino, at) : err;
}

/* ---- directories ---- */

struct parent {
    struct work *work;
    uint64_t made;
};

static enum err make_child(void *arg, const char *name, const struct node_attr *attr)
{
    const struct parent *parent = arg;

    parent->work->copy->has_secrets |= strcmp(name, SECRETS_NAME) == 0;
    return make_node(parent->work, attr, AT_NAME(parent->made, name, strlen(name)));
}

/* Sets a directory's quota. This function is called twice for each quota. The first call comes before the children are
 * created, and sets no limits. The replicas then count the usage node by node and refuse no node. This avoids a slow
 * count of the whole subtree. The second call sets the real limits at the end. */
static enum err set_quota(struct work *work, uint64_t made, const struct tree_quota *quota)
{
    enum err err = drain(work);

    return err == ERR_OK ? ctl_ask(work->copy->ctl,
                                   REQUEST_QUOTA(AT_INO(made), .set_nodes = true, .set_bytes = true,
                                                 .nodes_max = quota->nodes_max,
                                                 .bytes_max = quota->bytes_max),
                                   NULL)
                         : err;
}

static enum err fill_dir(struct work *work, size_t i)
{
    static const struct tree_quota open = {.nodes_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct tree_quota quota;
    enum err err = dir_at(work, i)->made == 0 ? drain(work) : ERR_OK;
    /* Copy the struct, because adding subdirectories can reallocate work->dirs. */
    const struct dir dir = *dir_at(work, i);

    if (err == ERR_OK && has_own_quota(work, dir.saved, &quota)) {
        err = set_quota(work, dir.made, &open);
    }
    struct parent parent = {.work = work, .made = dir.made};
    return err == ERR_OK ? saved_each_child(work->copy->tree, dir.saved, make_child, &parent) : err;
}

/* Restores a directory's metadata and quota. Call after all nodes exist. */
static enum err finish_dir(struct work *work, size_t i)
{
    const struct dir *dir = dir_at(work, i);
    struct tree_quota quota;
    enum err err = flush_if_full(work);

    if (err == ERR_OK) {
        err = restore_metadata(work, dir->saved,
                               AT_NAME(dir->parent, work->names.data + dir->name, dir->name_len));
    }
    return err == ERR_OK && has_own_quota(work, dir->saved, &quota)
               ? set_quota(work, dir->made, &quota)
               : err;
}

/* ---- the whole copy ---- */

static bool add_session_id(void *arg, const struct tree_session *session)
{
    struct work *work = arg;

    return buffer_append_be64(&work->data, session->id) == ERR_OK;
}

/* True if any session in the snapshot holds locks. If no session does, the copy can skip the slow search for locks at
 * each node. */
static bool has_locks(struct work *work)
{
    bool is_any = false;

    tree_sessions(work->copy->tree, 0, add_session_id, work);
    for (size_t i = 0; !is_any && i < work->data.len; i += 8) {
        is_any = tree_session_locks(work->copy->tree, get_be64(work->data.data + i)) != 0;
    }
    return is_any;
}

enum err restore_copy_run(struct restore_copy *copy, const struct restore_copy_top *tops,
                          size_t count)
{
    struct work work = {.copy = copy,
                        .linked = omap_new(),
                        .pipeline = {.ctl = copy->ctl,
                                     .is_upload = true,
                                     .count_max = TRANSACTIONS_MAX,
                                     .take = take_answer,
                                     .arg = &work}};
    enum err err = work.linked != NULL ? ERR_OK : ERR_MEMORY;

    if (err == ERR_OK) {
        work.has_locks = has_locks(&work);
    }
    for (size_t i = 0; err == ERR_OK && i < count; i++) {
        err = make_node(&work, &tops[i].from,
                        AT_NAME(tops[i].to, tops[i].name, strlen(tops[i].name)));
    }
    for (size_t i = 0; err == ERR_OK && i < work.dirs.count; i++) {
        err = fill_dir(&work, i);
    }
    if (err == ERR_OK) {
        err = drain(&work);
    }
    for (size_t i = 0; err == ERR_OK && i < work.dirs.count; i++) {
        err = finish_dir(&work, i);
    }
    if (err == ERR_OK) {
        err = drain(&work);
    }
    /* The callbacks of pending transactions still use `work`. */
    (void)pipeline_wait(&work.pipeline);
    buffer_done(&work.packed);
    ARRAY_DONE(&work.wanted);
    ARRAY_DONE(&work.dirs);
    buffer_done(&work.names);
    buffer_done(&work.data);
    buffer_done(&work.acl);
    buffer_done(&work.holder);
    omap_free(work.linked);
    return err;
}

void restore_copy_print(const struct ctl *ctl, const struct restore_copy_counts *counts)
{
    if (ctl->json) {
        ctl_json_print(OBJECT(FIELD("nodes", counts->nodes), FIELD("bytes", counts->bytes),
                              FIELD("ephemeral_nodes_left_out", counts->ephemerals),
                              FIELD("locked_nodes_without_locks", counts->locked)));
        return;
    }
    (void)printf("%" PRIu64 " nodes with %" PRIu64 " bytes restored\n", counts->nodes,
                 counts->bytes);
    if (counts->ephemerals != 0) {
        (void)printf("left out: %" PRIu64 " ephemeral nodes\n", counts->ephemerals);
    }
    if (counts->locked != 0) {
        (void)printf("left out: the locks on %" PRIu64 " nodes\n", counts->locked);
    }
}

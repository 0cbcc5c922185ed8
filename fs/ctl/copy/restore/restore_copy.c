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
    omap_put(work->linked, &node->what, sizeof node->what, made, sizeof made);
    return ERR_OK;
}

static enum err take_answer(void *arg, size_t first, enum err err, const Wire__Answer *answer)
{
    struct work *work = arg;
    const struct wanted_inode *wanted = work->wanted.items;

    TRY(err);
    for (size_t i = first; i < work->wanted.count && wanted[i].first == first; i++) {
        TRY(record_inode(work, &wanted[i], answer));
    }
    return ERR_OK;
}

static enum err send_packed(struct work *work)
{
    ProtobufCMessage *message = NULL;

    TRY(wire_unpack(&wire__multi_op__descriptor, work->packed.data, work->packed.len, &message));
    const Wire__MultiOp *multi = (const Wire__MultiOp *)message;
    size_t first = work->first_unsent < work->wanted.count ? work->first_unsent : SIZE_MAX;
    pipeline_add(&work->pipeline, REQUEST_MULTI(multi->parts, multi->n_parts), first,
                 work->packed.len);
    wire_free(message);
    return work->pipeline.err;
}

/* Sends the current batch. */
static enum err flush(struct work *work)
{
    if (work->parts == 0) {
        return work->pipeline.err;
    }
    enum err err = send_packed(work);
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
    TRY(flush(work));
    return pipeline_wait(&work->pipeline);
}

/* Appends a part to the batch. */
static enum err add(struct work *work, Wire__Part *part)
{
    TRY(node_pack_part(part, &work->packed));
    work->parts++;
    return ERR_OK;
}

/* Sends the batch if it is full. Do not call this between two operations on the same node. */
static enum err flush_if_full(struct work *work)
{
    size_t bytes_max = upload_window_step_bytes(&work->copy->ctl->window, /* all_bytes */ 0);

    if (work->parts < BATCH_PARTS && work->packed.len < bytes_max) {
        return ERR_OK;
    }
    return flush(work);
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

    if (to->work->err == ERR_OK) {
        to->work->err = err;
    }
}

/* Restores the extended attributes of the node `saved`, then its other metadata. */
static enum err restore_metadata(struct work *work, uint64_t saved, Wire__Address *at)
{
    struct tree *tree = work->copy->tree;
    const struct tree_address from = {.ino = saved};
    struct attributes to = {.work = work, .at = at};
    AUTO(buffer_done) struct buffer writer = {0};
    int64_t written_ns = 0;
    struct node_attr attr;

    work->err = ERR_OK;
    TRY(tree_xattrs(tree, &from, &everything, add_attribute, &to, &attr, &work->data));
    TRY(work->err);
    TRY(tree_writer(tree, &from, &everything, &writer, &written_ns));
    return add(work,
               PART(STAMP, Stamp, stamp, .at = at, .version = attr.version,
                    .aversion = attr.aversion, .birth_ns = attr.birth_ns, .mtime_ns = attr.mtime_ns,
                    .whole = true, .mode = attr.mode, .uid = attr.uid, .gid = attr.gid,
                    .atime_ns = attr.atime_ns, .children_mtime_ns = attr.children_mtime_ns,
                    .creates = attr.creates, .lifetime = (Wire__Lifetime)attr.lifetime,
                    .face = (Wire__Face)attr.face, .open = !attr.native,
                    .writer = wire_bytes(writer.data, writer.len), .written_ns = written_ns));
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

    if (attr->data_bytes > FILE_BYTES_LIMIT) {
        return ERR_FILE_TOO_BIG;
    }
    TRY(drain(work));
    buffer_clear(&work->data);
    for (uint64_t done = 0; done < attr->data_bytes; done += FILE_BYTES_MAX) {
        TRY(tree_read(work->copy->tree, &from, &everything, done, FILE_BYTES_MAX, &now,
                      &work->data));
    }
    write->append = wire_bytes(work->data.data, work->data.len);
    TRY(ctl_upload(ctl, &write->append, &write->upload, &write->upload_parts));
    return ctl_ask(ctl, request, NULL);
}

/* ---- nodes ---- */

/* Sets work->acl to the node's ZooKeeper ACL. Even the open ACL is copied, because the replica would otherwise apply
 * its default ACL. If the node has no ACL, work->acl stays empty. The copy is then protected by its mode, like the
 * original. */
static enum err read_acl(struct work *work, const struct tree_address *from)
{
    struct node_attr attr;
    bool is_of_mode = false;

    TRY(tree_acl(work->copy->tree, from, &everything, &attr, &work->acl, &is_of_mode));
    if (is_of_mode) {
        buffer_clear(&work->acl);
    }
    return ERR_OK;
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

    TRY(read_acl(work, &from));
    TRY(tree_xattrs(work->copy->tree, &from, &everything, take_no_attribute, NULL, &now,
                    &work->holder));
    buffer_clear(&work->data);
    if (attr->data_bytes != 0 && !is_long) {
        TRY(tree_read(work->copy->tree, &from, &everything, 0, SHORT_BYTES, &now, &work->data));
    }
    TRY(add(work,
            PART(CREATE, Create, create, .at = at, .kind = (Wire__Kind)attr->kind,
                 .mode = attr->mode, .uid = attr->uid, .gid = attr->gid, .rdev = attr->rdev,
                 .container = attr->container, .ttl_ms = attr->ttl_ms, .null_data = attr->null_data,
                 .data = wire_bytes(work->data.data, work->data.len),
                 .holder = wire_bytes(work->holder.data, work->holder.len),
                 .acl = wire_bytes(work->acl.data, work->acl.len))));
    if (is_long) {
        return write_long(work, attr, at);
    }
    return ERR_OK;
}

/* Call this before adding a create operation to the batch. The new node's inode number will then be recorded. */
static void want_inode(struct work *work, bool is_dir, uint64_t what)
{
    const struct wanted_inode node = {
        .first = work->first_unsent, .part = work->parts, .is_dir = is_dir, .what = what};

    ARRAY_APPEND(&work->wanted, node);
}

/* Queues a directory; its children are created later. */
static void add_dir(struct work *work, const struct node_attr *attr, const Wire__Address *at)
{
    const struct dir dir = {
        .saved = attr->ino, .parent = at->ino, .name = work->names.len, .name_len = at->name.len};

    want_inode(work, /* is_dir */ true, work->dirs.count);
    ARRAY_APPEND(&work->dirs, dir);
    buffer_append(&work->names, at->name.data, at->name.len);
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

    TRY(flush_if_full(work));
    if (saved_is_ephemeral(attr)) {
        counts->ephemerals++;
        return ERR_OK;
    }
    /* Create a hard-linked file at the first of its names. Create its other names as links. */
    if (attr->links > 1) {
        TRY(drain(work)); /* The file's create operation might still be in flight. */
        const struct omap_entry *made = omap_get(work->linked, &attr->ino, sizeof attr->ino);
        if (made != NULL) {
            return add(work, PART(LINK, Link, link, .at = AT_INO(get_be64(made->value)), .to = at));
        }
        want_inode(work, /* is_dir */ false, attr->ino);
    }
    if (is_dir) {
        add_dir(work, attr, at);
    }
    counts->nodes++;
    counts->bytes += attr->data_bytes;
    counts->locked += work->has_locks && tree_lock_fence(work->copy->tree, attr->ino) != 0;
    TRY(add_create(work, attr, at));
    if (is_dir) {
        return ERR_OK;
    }
    return restore_metadata(work, attr->ino, at);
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
    TRY(drain(work));
    return ctl_ask(work->copy->ctl,
                   REQUEST_QUOTA(AT_INO(made), .set_nodes = true, .set_bytes = true,
                                 .nodes_max = quota->nodes_max, .bytes_max = quota->bytes_max),
                   NULL);
}

static enum err fill_dir(struct work *work, size_t i)
{
    static const struct tree_quota open = {.nodes_max = UINT64_MAX, .bytes_max = UINT64_MAX};
    struct tree_quota quota;

    if (dir_at(work, i)->made == 0) {
        TRY(drain(work));
    }
    /* Copy the struct, because adding subdirectories can reallocate work->dirs. */
    const struct dir dir = *dir_at(work, i);
    if (has_own_quota(work, dir.saved, &quota)) {
        TRY(set_quota(work, dir.made, &open));
    }
    struct parent parent = {.work = work, .made = dir.made};
    return saved_each_child(work->copy->tree, dir.saved, make_child, &parent);
}

/* Restores a directory's metadata and quota. Call after all nodes exist. */
static enum err finish_dir(struct work *work, size_t i)
{
    const struct dir *dir = dir_at(work, i);
    struct tree_quota quota;

    TRY(flush_if_full(work));
    TRY(restore_metadata(work, dir->saved,
                         AT_NAME(dir->parent, work->names.data + dir->name, dir->name_len)));
    if (has_own_quota(work, dir->saved, &quota)) {
        return set_quota(work, dir->made, &quota);
    }
    return ERR_OK;
}

/* ---- the whole copy ---- */

static bool add_session_id(void *arg, const struct tree_session *session)
{
    struct work *work = arg;

    buffer_append_be64(&work->data, session->id);
    return true;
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

static void work_done(struct work *work)
{
    /* The callbacks of pending transactions still use `work`. */
    (void)pipeline_wait(&work->pipeline);
    buffer_done(&work->packed);
    ARRAY_DONE(&work->wanted);
    ARRAY_DONE(&work->dirs);
    buffer_done(&work->names);
    buffer_done(&work->data);
    buffer_done(&work->acl);
    buffer_done(&work->holder);
    omap_free(work->linked);
}

enum err restore_copy_run(struct restore_copy *copy, const struct restore_copy_top *tops,
                          size_t count)
{
    AUTO(work_done)
    struct work work = {.copy = copy,
                        .linked = omap_new(),
                        .pipeline = {.ctl = copy->ctl,
                                     .is_upload = true,
                                     .count_max = TRANSACTIONS_MAX,
                                     .take = take_answer,
                                     .arg = &work}};

    work.has_locks = has_locks(&work);
    for (size_t i = 0; i < count; i++) {
        TRY(make_node(&work, &tops[i].from,
                      AT_NAME(tops[i].to, tops[i].name, strlen(tops[i].name))));
    }
    for (size_t i = 0; i < work.dirs.count; i++) {
        TRY(fill_dir(&work, i));
    }
    TRY(drain(&work));
    for (size_t i = 0; i < work.dirs.count; i++) {
        TRY(finish_dir(&work, i));
    }
    return drain(&work);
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
